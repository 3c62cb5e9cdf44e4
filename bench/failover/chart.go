package failover

import (
	"fmt"
	"math"
	"strings"
)

// callRate is the number of calls a second on each store.
const callRate = 200

// The chart's time axis, in milliseconds since the fault.
const (
	chartFrom = -1000
	chartTo   = 8000
	barTime   = 100
	bars      = (chartTo - chartFrom) / barTime
)

// Sizes in pixels.
const (
	barWidth    = 2
	barHeight   = 30 // at the rate of the calls
	labelWidth  = 130
	headHeight  = 78
	panelWidth  = bars*barWidth + 16
	panelHeight = barHeight + 30
)

var legend = [outcomes]struct{ label, colour string }{
	exact:     {"counted once", "#56a0d3"},
	doubled:   {"charged twice", "#e69f00"},
	forgotten: {"forgotten", "#c22"},
	failed:    {"failed", "#222"},
}

type canvas struct{ strings.Builder }

func (c *canvas) text(x, y int, attributes, text string) {
	fmt.Fprintf(c, "<text x='%d' y='%d' %s>%s</text>\n", x, y, attributes, text)
}

// chart returns an SVG image of the answers over time, with a column for each fault and a row for each store.
func (r *report) chart() string {
	const bold = "font-weight='bold' font-size='13'"
	width := labelWidth + len(r.faults)*panelWidth
	bottom := headHeight + len(r.stores)*panelHeight
	var c canvas
	fmt.Fprintf(&c, "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 %d %d' width='%[1]d' height='%[2]d' font-family='Helvetica, Arial, sans-serif' font-size='11' fill='#222'>\n", width, bottom+20)
	c.WriteString("<rect width='100%' height='100%' fill='#fff'/>\n")
	c.text(10, 22, bold, fmt.Sprintf("Answers over time, at %d calls a second. A gap is a pause.", callRate))
	c.text(10, 38, "fill='#666'", "On one machine, with Valkey tuned for fast failovers. Below each run is its longest pause.")
	for o, entry := range legend {
		c.text(labelWidth+2*panelWidth+o*panelWidth/2, 22, "", fmt.Sprintf("<tspan fill='%s'>■</tspan> %s", entry.colour, entry.label))
	}
	for row, store := range r.stores {
		c.text(10, headHeight+row*panelHeight+20, bold, store)
	}
	for column, fault := range r.faults {
		x := labelWidth + column*panelWidth
		c.text(x, headHeight-12, bold, fault)
		for row, store := range r.stores {
			c.panel(x, headHeight+row*panelHeight+barHeight, r.typical(fault, store))
		}
		for ms := 0; ms < chartTo; ms += 2000 {
			tick := x + (ms-chartFrom)/barTime*barWidth
			fmt.Fprintf(&c, "<path d='M%d %dv5' stroke='#666'/>\n", tick, bottom-8)
			c.text(tick, bottom+9, "text-anchor='middle' fill='#666'", fmt.Sprint(ms/1000, " s"))
		}
	}
	return c.String() + "</svg>\n"
}

// panel draws a run as stacked bars above the baseline y. The burst of answers after a pause is scaled to fit.
func (c *canvas) panel(x, y int, calls run) {
	var counts [bars][outcomes]int
	var totals [bars]int
	for _, call := range calls {
		if bar := int(math.Floor((call.Ended - chartFrom) / barTime)); bar >= 0 && bar < bars {
			counts[bar][call.outcome()]++
			totals[bar]++
		}
	}
	var paths [outcomes]string
	for bar := range bars {
		top := float64(y)
		for o, n := range counts[bar] {
			if n == 0 {
				continue
			}
			height := float64(n*barHeight) / float64(max(totals[bar], callRate*barTime/1000))
			paths[o] += fmt.Sprintf("M%d %.1fv-%.1f", x+bar*barWidth+barWidth/2, top, height)
			top -= height
		}
	}
	caption := fmt.Sprintf("%.3f s", calls.pause())
	for o := range outcomes {
		if paths[o] != "" {
			fmt.Fprintf(c, "<path d='%s' stroke='%s' stroke-width='%d' shape-rendering='crispEdges'/>\n", paths[o], legend[o].colour, barWidth)
		}
		if n := calls.count(o); n > 0 && o != exact {
			caption += fmt.Sprintf(", %d %s", n, legend[o].label)
		}
	}
	fmt.Fprintf(c, "<path d='M%d %dh%d' stroke='#999'/>\n", x, y, bars*barWidth)
	c.text(x, y+14, "", caption)
}
