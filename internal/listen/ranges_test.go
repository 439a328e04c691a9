package listen

import "testing"

func TestParsePortRanges(t *testing.T) {
	for text, allows := range map[string]bool{"": true, "443": true, "80,400-443": true, "80,444-65535": false, "none": false} {
		rs, err := ParsePortRanges(text)
		if err != nil || rs.Allows(443) != allows || rs.String() != text {
			t.Errorf("ParsePortRanges(%q) = %q, %v; allows 443: %v, want %v", text, rs, err, rs.Allows(443), allows)
		}
	}
	for _, text := range []string{"0", "65536", "90-80", "80-", "-80", "http", "none,80"} {
		if _, err := ParsePortRanges(text); err == nil {
			t.Errorf("ParsePortRanges(%q) succeeded", text)
		}
	}
}
