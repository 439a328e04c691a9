package gate

import "github.com/cilium/ebpf/asm"

// Offsets in a UDP datagram that carries a QUIC packet (RFC 8999 §5).
const (
	udpPayload = 8
	// shortHeaderID and longHeaderID are the offsets of the destination connection ID in the payload.
	shortHeaderID, longHeaderID = 1, 6
	longHeaderBit               = 0x80 // set in the first byte of a long header
)

// classifyQUIC emits code that jumps to the "forward" label if the packet is a QUIC packet for a connection of the previous
// holder. QUIC connections have no sockets of their own, so the code compares the start of the destination connection ID
// with entry.QUICPrefix. The code must follow that of classifyUDP.
func (p *program) classifyQUIC() {
	p.do(asm.Add.Imm(start, udpPayload))
	p.read(start, stackByte, 1, "next")
	p.do(
		asm.Add.Imm(start, shortHeaderID),
		asm.LoadMem(asm.R1, asm.RFP, stackByte, asm.Byte), asm.And.Imm(asm.R1, longHeaderBit), asm.JEq.Imm(asm.R1, 0, "connection ID"),
		asm.Add.Imm(start, longHeaderID-shortHeaderID),
	)
	p.at("connection ID")
	p.read(start, stackByte, 4, "next")
	p.do(
		asm.LoadMem(asm.R2, found, entryQUIC, asm.Word), asm.JEq.Imm(asm.R2, 0, "next"),
		asm.LoadMem(asm.R1, asm.RFP, stackByte, asm.Word), asm.JEq.Reg(asm.R1, asm.R2, "forward"),
		asm.Ja.Label("next"),
	)
}
