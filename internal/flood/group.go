package flood

import (
	"fmt"
	"math/rand/v2"
	"time"
)

const (
	// Patience is how long a client waits for a response.
	Patience = 3 * time.Second
	// ReloadPatience is how long after the click a page may arrive, if waiting pages came first.
	ReloadPatience = 10 * time.Second
	// ReaderFiles is the number of static files on a page of Readers.
	ReaderFiles = 20
)

// Kind is a way in which clients behave. All but Programs, Webhooks and Bots send the same headers as a browser.
type Kind int

const (
	// Browsers keep cookies and follow reloads. A visit loads a page, and then an image and an API call at the same time.
	// One visit in five is a new client's first.
	Browsers Kind = iota
	// Programs call an API without cookies. One call in twenty is a new client's first.
	Programs
	// Pollers keep cookies and send long polls, which the backend holds for 2 to 28 s without a worker.
	Pollers
	// Crawlers request each page from a new address, without cookies.
	Crawlers
	// Scrapers request pages on keep-alive connections, without cookies. Group.OneAddress makes them one scraper.
	Scrapers
	// ReloadingCrawlers are Crawlers that keep cookies and follow reloads until they have the page.
	ReloadingCrawlers
	// SharingCrawlers are Crawlers that all send the cookies of one client, which makes one in a hundred of their visits
	// and follows reloads.
	SharingCrawlers
	// Readers are Browsers whose visit is a page. The first visit also loads ReaderFiles static files, which need no
	// worker and stay in the cache. Only the page is reported, and counts towards Group.Rate.
	Readers
	// Webhooks are programs that send each POST from a new address, and never repeat it.
	Webhooks
	// Bots are Crawlers that name themselves in User-Agent, and accept any type of content.
	Bots
)

// Group is a stream of visits by clients of one kind.
type Group struct {
	Kind       Kind
	Rate       float64       // planned requests per second, without reloads
	From, To   time.Duration // the period in which visits start; if To is 0, they continue to the end of the run
	OneAddress bool          // all clients share an address, as behind a NAT
	Uneven     bool          // one request in ten needs eleven times the work of the others
	Measured   bool          // the group's results are reported

	Patience   time.Duration // replaces the constant Patience, unless it is 0
	Growth     time.Duration // the time in which the rate grows from 0 to Rate
	DiffWork   time.Duration // unless it is 0, the group requests diffs, which need this much work on average
	CheapShare float64       // the share of the requests that are not diffs despite DiffWork
}

// purpose is the reason for which a request is sent. It determines the headers.
type purpose int

const (
	navigation purpose = iota
	image
	fetch
	apiCall
	webhook
	crawl
)

// request is a planned request.
type request struct {
	purpose purpose
	path    string
	hold    time.Duration // how long the backend holds a long poll
}

// plan returns the requests of a visit. The others are sent when the first has succeeded.
func (g Group) plan(random *rand.Rand) []request {
	build := func(p purpose, dir string) request {
		work := MeanWork.Seconds() * (0.5 + random.Float64())
		if g.Uneven {
			work /= 2
			if random.IntN(10) == 0 {
				work *= 11
				dir += "/search"
			}
		}
		if g.DiffWork > 0 && random.Float64() >= g.CheapShare {
			work *= g.DiffWork.Seconds() / MeanWork.Seconds()
			dir = DiffPath
		}
		return request{purpose: p, path: fmt.Sprintf("%s/%d?ms=%.0f", dir, random.IntN(100000), work*1000)}
	}
	switch g.Kind {
	case Browsers:
		return []request{build(navigation, PagePath), build(image, "/images"), build(fetch, "/api")}
	case Programs:
		return []request{build(apiCall, "/api")}
	case Webhooks:
		return []request{build(webhook, "/hooks")}
	case Bots:
		return []request{build(crawl, PagePath)}
	case Pollers:
		hold := time.Duration(2+random.IntN(27)) * time.Second
		return []request{{purpose: fetch, path: "/poll?takes=" + hold.String(), hold: hold}}
	default:
		return []request{build(navigation, PagePath)}
	}
}

func (g Group) visitsPerSecond() float64 {
	if g.Kind == Browsers {
		return g.Rate / 3
	}
	return g.Rate
}

// newShare returns the share of the visits that are a new client's first.
func (g Group) newShare() float64 {
	switch g.Kind {
	case Browsers, Readers:
		return 0.2
	case Programs, Pollers, Scrapers:
		return 0.05
	default:
		return 1
	}
}
