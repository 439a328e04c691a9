package gate

import (
	"encoding/binary"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"
)

// The filter is a small eBPF program at each end of an interface, which looks up the address that a packet is about.
// Packets of addresses that the map does not have go on to whatever filter comes next. What it does with the others:
//
//	questions for the address, answers from it      dropped after entry.Ask
//	questions in its name                           sent in the name of nobody after entry.Ask
//	packets to it, packets from it                  dropped after entry.Use
//	arriving TCP that begins a connection           dropped after entry.New, and when nobody listens: the client
//	                                                tries again after a second, where a reset would have failed it
//	arriving TCP of a connection that is not here   until entry.Second sent on to entry.MAC by the same interface

// entry is what the map holds for an address. Times are on the clock of Now, in nanoseconds. The program reads it by
// the offsets below.
type entry struct {
	Ask, Use, New, Second uint64
	MAC                   [6]byte
	_                     [2]byte
}

const (
	entryAsk, entryUse, entryNew, entrySecond, entryMAC = 0, 8, 16, 24, 32
	entrySize                                           = 40
)

// direction says where a frame has the address that counts: on the way in the one that is asked for or sent to, on
// the way out the one that answers or sends.
type direction struct {
	name          string
	arp, ip4, ip6 int32 // offsets in the frame
	target        int32 // the ICMPv6 message that has the address as its target
}

// Messages of neighbour discovery (RFC 4861).
const solicitation, advertisement = 135, 136

var (
	arriving = direction{name: "lbnode_in", arp: 38, ip4: 30, ip6: 38, target: solicitation}
	leaving  = direction{name: "lbnode_out", arp: 28, ip4: 26, ip6: 22, target: advertisement}
)

// Where a frame has what the program reads besides addresses.
const (
	frameDestination, frameSource = 0, 6 // MACs

	arpOperation, arpSender = 21, 28 // the operation's lower byte

	ip4Start, ip4Fragment, ip4Protocol, ip4Addresses = 14, 20, 23, 26
	ip6Next, ip6Addresses, ip6End                    = 20, 22, 54
	discoveryTarget                                  = ip6End + 8
	tcpFlags                                         = 13 // from where TCP begins
	syn, ack                                         = 0x02, 0x10
)

// Verdicts of a filter.
const (
	verdictNext = -1 // the next filter decides
	verdictDrop = 2
)

// Offsets in what the kernel shows of a packet (struct __sk_buff) and of a socket (struct bpf_sock).
const (
	skbProtocol, skbIfindex = 16, 40
	sockState               = 72
)

// States of a TCP socket that has no connection.
const stateTimeWait, stateListen = 6, 10

// The program's stack, as offsets from its top.
const (
	stackKey   = -16 // the address, as in the map's keys
	stackByte  = -24 // what was read last
	stackMAC   = -32
	stackTuple = -72 // both addresses and ports, as the search for sockets wants them
	stackNow   = -80
)

// Registers that keep their meaning. R0 to R5 are lost with each call.
const (
	packet = asm.R6
	start  = asm.R7 // where TCP begins in the frame
	kind   = asm.R8 // see below; later the size of the tuple
	found  = asm.R9 // the offset of the address; later its entry in the map
)

// What a packet is, in the register kind.
const kindDiscovery, kindIP4, kindIP6 = 0, 1, 2

// program is assembler with labels.
type program struct {
	code  asm.Instructions
	label string // of the instruction that comes next
}

func (p *program) do(code ...asm.Instruction) {
	if p.label != "" {
		code[0], p.label = code[0].WithSymbol(p.label), ""
	}
	p.code = append(p.code, code...)
}

// at names the place that follows. A program jumps forward only.
func (p *program) at(label string) { p.label = label }

// read copies n bytes of the frame to the stack, from the offset in a register, or goes to short if the frame ends
// before.
func (p *program) read(offset asm.Register, to, n int32, short string) {
	p.do(asm.Mov.Reg(asm.R2, offset))
	p.copyIn(to, n, short)
}

// readAt is read with a fixed offset.
func (p *program) readAt(offset, to, n int32, short string) {
	p.do(asm.Mov.Imm(asm.R2, offset))
	p.copyIn(to, n, short)
}

func (p *program) copyIn(to, n int32, short string) {
	p.do(
		asm.Mov.Reg(asm.R1, packet), asm.Mov.Reg(asm.R3, asm.RFP), asm.Add.Imm(asm.R3, to), asm.Mov.Imm(asm.R4, n),
		asm.FnSkbLoadBytes.Call(),
		asm.JNE.Imm(asm.R0, 0, short),
	)
}

// readByte reads a byte of the frame into R1.
func (p *program) readByte(offset int32, short string) {
	p.readAt(offset, stackByte, 1, short)
	p.do(asm.LoadMem(asm.R1, asm.RFP, stackByte, asm.Byte))
}

// write copies n bytes of the stack into the frame.
func (p *program) write(offset, from, n int32) {
	p.do(
		asm.Mov.Reg(asm.R1, packet), asm.Mov.Imm(asm.R2, offset), asm.Mov.Reg(asm.R3, asm.RFP), asm.Add.Imm(asm.R3, from),
		asm.Mov.Imm(asm.R4, n), asm.Mov.Imm(asm.R5, 0),
		asm.FnSkbStoreBytes.Call(),
	)
}

// after goes to a label if a deadline of the entry is over.
func (p *program) after(deadline int16, label string) {
	p.do(
		asm.LoadMem(asm.R1, found, deadline, asm.DWord), asm.LoadMem(asm.R2, asm.RFP, stackNow, asm.DWord),
		asm.JGE.Reg(asm.R2, asm.R1, label),
	)
}

// network16 is a number of the network's byte order as the program sees it after a load.
func network16(v uint16) int32 {
	return int32(binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, v)))
}

// instructions makes the filter for one direction.
func instructions(deadlines *ebpf.Map, d direction) asm.Instructions {
	p := &program{}
	p.findAddress(d)
	if d == arriving {
		p.judge(deadlines, "drop")
		p.judgeTCP()
		p.handOn()
	} else {
		p.judge(deadlines, "ask over")
		p.do(asm.Ja.Label("next"))
		p.askForNobody()
	}
	p.at("next")
	p.do(asm.Mov.Imm(asm.R0, verdictNext), asm.Return())
	p.at("drop")
	p.do(asm.Mov.Imm(asm.R0, verdictDrop), asm.Return())
	return p.code
}

// findAddress puts the address that the packet is about on the stack. IPv4 is written as ::ffff:a.b.c.d.
func (p *program) findAddress(d direction) {
	mapped := int32(binary.NativeEndian.Uint32([]byte{0, 0, 0xff, 0xff}))
	p.do(
		asm.Mov.Reg(packet, asm.R1),
		asm.Mov.Imm(asm.R0, 0),
		asm.StoreMem(asm.RFP, stackKey, asm.R0, asm.DWord),
		asm.StoreMem(asm.RFP, stackKey+8, asm.R0, asm.DWord),
		asm.Mov.Imm32(asm.R0, mapped),
		asm.StoreMem(asm.RFP, stackKey+8, asm.R0, asm.Word),

		asm.LoadMem(asm.R1, packet, skbProtocol, asm.Word),
		asm.Mov.Imm(kind, kindDiscovery), asm.Mov.Imm(found, d.arp),
		asm.JEq.Imm(asm.R1, network16(unix.ETH_P_ARP), "ip4"),
		asm.Mov.Imm(kind, kindIP4), asm.Mov.Imm(found, d.ip4),
		asm.JEq.Imm(asm.R1, network16(unix.ETH_P_IP), "ip4"),
		asm.JNE.Imm(asm.R1, network16(unix.ETH_P_IPV6), "next"),
		asm.Mov.Imm(kind, kindIP6), asm.Mov.Imm(found, d.ip6),
	)
	p.readByte(ip6Next, "next")
	p.do(asm.JNE.Imm(asm.R1, unix.IPPROTO_ICMPV6, "ip6"))
	p.readByte(ip6End, "ip6")
	p.do(asm.JEq.Imm(asm.R1, d.target, "target"))
	if d == leaving {
		// A question teaches the neighbours where its sender is, too.
		p.do(asm.JNE.Imm(asm.R1, solicitation, "ip6"), asm.Mov.Imm(kind, kindDiscovery))
	}
	p.do(asm.Ja.Label("ip6"))
	p.at("target")
	p.do(asm.Mov.Imm(kind, kindDiscovery), asm.Mov.Imm(found, discoveryTarget))
	p.at("ip6")
	p.read(found, stackKey, 16, "next")
	p.do(asm.Ja.Label("look up"))
	p.at("ip4")
	p.read(found, stackKey+12, 4, "next")
}

// judge looks the address up and compares the time with its permit. What goes on from here is IP within its time;
// discovery that comes too late goes to a label.
func (p *program) judge(deadlines *ebpf.Map, askOver string) {
	p.at("look up")
	p.do(
		asm.LoadMapPtr(asm.R1, deadlines.FD()), asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, stackKey),
		asm.FnMapLookupElem.Call(),
		asm.JEq.Imm(asm.R0, 0, "next"),
		asm.Mov.Reg(found, asm.R0),
		asm.FnKtimeGetBootNs.Call(),
		asm.StoreMem(asm.RFP, stackNow, asm.R0, asm.DWord),
		asm.JNE.Imm(kind, kindDiscovery, "use"),
	)
	p.after(entryAsk, askOver)
	p.do(asm.Ja.Label("next"))
	p.at("use")
	p.after(entryUse, "drop")
}

// askForNobody lets a host that only serves its older connections ask for the MACs of their clients. Linux asks in the
// name of the address that the connection uses, which would teach the clients that it is still here; so the filter
// takes the name off the question, as in the probes of RFC 5227. For IPv6 see view.seat.
func (p *program) askForNobody() {
	p.at("ask over")
	p.do(asm.LoadMem(asm.R1, packet, skbProtocol, asm.Word), asm.JNE.Imm(asm.R1, network16(unix.ETH_P_ARP), "drop"))
	p.after(entryUse, "drop")
	p.readByte(arpOperation, "drop")
	p.do(
		asm.JNE.Imm(asm.R1, arpRequest, "drop"),
		asm.Mov.Imm(asm.R1, 0), asm.StoreMem(asm.RFP, stackByte, asm.R1, asm.DWord),
	)
	p.write(arpSender, stackByte, 4)
	p.do(asm.Ja.Label("next"))
}

// judgeTCP finds out whether a TCP packet begins a connection, or belongs to one that is here. It ends at "elsewhere"
// with those that belong to none.
func (p *program) judgeTCP() {
	const tuple4, tuple6 = 12, 36
	p.do(asm.JEq.Imm(kind, kindIP6, "tuple6"))
	p.readByte(ip4Protocol, "next")
	p.do(asm.JNE.Imm(asm.R1, unix.IPPROTO_TCP, "next"))
	p.readAt(ip4Fragment, stackByte, 2, "next")
	p.do(
		asm.LoadMem(asm.R1, asm.RFP, stackByte, asm.Half),
		asm.And.Imm(asm.R1, network16(0x1fff)), asm.JNE.Imm(asm.R1, 0, "next"), // a later fragment has no ports
	)
	p.readByte(ip4Start, "next")
	p.do(asm.Mov.Reg(start, asm.R1), asm.And.Imm(start, 15), asm.LSh.Imm(start, 2), asm.Add.Imm(start, ip4Start))
	p.readAt(ip4Addresses, stackTuple, 8, "next")
	p.read(start, stackTuple+8, 4, "next")
	p.do(asm.Mov.Imm(kind, tuple4), asm.Ja.Label("flags"))

	p.at("tuple6")
	p.readByte(ip6Next, "next")
	p.do(asm.JNE.Imm(asm.R1, unix.IPPROTO_TCP, "next"), asm.Mov.Imm(start, ip6End))
	p.readAt(ip6Addresses, stackTuple, 32, "next")
	p.read(start, stackTuple+32, 4, "next")
	p.do(asm.Mov.Imm(kind, tuple6))

	p.at("flags")
	p.do(asm.Add.Imm(start, tcpFlags))
	p.read(start, stackByte, 1, "next")
	p.do(
		asm.LoadMem(start, asm.RFP, stackByte, asm.Byte), asm.And.Imm(start, syn|ack), // from here on start has the flags
		asm.JEq.Imm(start, syn, "begins"),
	)
	p.after(entrySecond, "next") // nobody else has connections of this address
	p.do(asm.Ja.Label("search"))
	p.at("begins")
	p.after(entryNew, "drop")

	search := func(size int32) []asm.Instruction {
		return []asm.Instruction{
			asm.Mov.Reg(asm.R1, packet), asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, stackTuple), asm.Mov.Imm(asm.R3, size),
			asm.Mov.Imm(asm.R4, -1), asm.Mov.Imm(asm.R5, 0), // in this network namespace
			asm.FnSkcLookupTcp.Call(),
		}
	}
	p.at("search")
	p.do(asm.JEq.Imm(kind, tuple6, "search6"))
	p.do(search(tuple4)...)
	p.do(asm.Ja.Label("searched"))
	p.at("search6")
	p.do(search(tuple6)...)
	p.at("searched")
	p.do(
		asm.JEq.Imm(asm.R0, 0, "no socket"),
		asm.LoadMem(kind, asm.R0, sockState, asm.Word),
		asm.Mov.Reg(asm.R1, asm.R0), asm.FnSkRelease.Call(),
		asm.JEq.Imm(start, syn, "next"),
		asm.JEq.Imm(kind, stateListen, "elsewhere"),
		// An earlier connection from the same port of the client would swallow the packet.
		asm.JEq.Imm(kind, stateTimeWait, "elsewhere"),
		asm.Ja.Label("next"),
	)
	p.at("no socket")
	p.do(asm.JEq.Imm(start, syn, "drop"))
}

// handOn sends the packet to the last holder of the address, whose answer goes to the client directly.
func (p *program) handOn() {
	p.at("elsewhere")
	p.readAt(frameDestination, stackMAC, 6, "next")
	p.write(frameSource, stackMAC, 6)
	p.do(asm.LoadMem(asm.R1, found, entryMAC, asm.DWord), asm.StoreMem(asm.RFP, stackMAC, asm.R1, asm.DWord))
	p.write(frameDestination, stackMAC, 6)
	p.do(asm.LoadMem(asm.R1, packet, skbIfindex, asm.Word), asm.Mov.Imm(asm.R2, 0), asm.FnRedirect.Call(), asm.Return())
}
