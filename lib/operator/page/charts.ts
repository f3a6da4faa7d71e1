/**
 * Line charts of the last ten minutes, drawn by uPlot. Each caption gives the newest values, or
 * those under the pointer, so the figures are available without the picture.
 */

import type UPlot from 'uplot'
import type { PairStatus } from '#lib/operator/status.js'
import { count, duration, timeOfDay } from '../text/format.js'
import { wall } from './clock.js'
import { find, setTexts } from './dom.js'
import { seenMembers } from './health.js'
import { keptSeconds, TimeSeries } from './series.js'

/** Defined by the classic script uplot.js. Without it, only the captions are shown. */
declare const uPlot: typeof UPlot | undefined

interface ChartOptions {
  /** The names of the solid line and the dashed line. */
  readonly lines: readonly [string, string]
  readonly format: (value: number) => string
  /** The y axis reaches at least this value, so that noise is not magnified. */
  readonly minRange: number
}

const height = 110
/** The x axis starts at one minute and grows to `keptSeconds`. */
const minSeconds = 60

export class Charts {
  readonly #throughput = new Chart('#throughput', {
    lines: ['a', 'b'],
    format: count,
    minRange: 10,
  })
  readonly #roundTrip = new Chart('#round-trip', {
    lines: ['a', 'b'],
    format: duration,
    minRange: 1,
  })
  readonly #backlog = new Chart('#backlog', {
    lines: ['unacknowledged', 'lag'],
    format: count,
    minRange: 20,
  })
  #primary: PairStatus['asked'] | undefined

  /** `rates` is the throughput of members a and b. */
  update({ members }: PairStatus, rates: readonly (number | null)[]): void {
    const second = Math.floor(wall() / 1000)
    const seen = seenMembers(members)
    const primary = seen.find(({ role }) => role === 'primary')?.member ?? this.#primary
    if (this.#primary !== undefined && primary !== this.#primary) {
      for (const chart of [this.#throughput, this.#roundTrip, this.#backlog]) chart.mark(second)
    }
    this.#primary = primary
    const roundTrips = [members.a, members.b].map((status) =>
      'role' in status && status.isLinked ? status.roundTripMs : null,
    )
    const max = (key: 'unacknowledged' | 'lag') =>
      Math.max(...seen.map(({ counts }) => counts[key]))
    find(document, '#charts').hidden = false
    this.#throughput.add(second, rates)
    this.#roundTrip.add(second, roundTrips)
    this.#backlog.add(second, [max('unacknowledged'), max('lag')])
  }
}

class Chart {
  readonly #container: HTMLElement
  readonly #caption: HTMLElement
  readonly #options: ChartOptions
  readonly #series = new TimeSeries(2)
  /** The seconds at which the primary changed. */
  #marks: readonly number[] = []
  #plot: UPlot | undefined

  constructor(figure: string, options: ChartOptions) {
    this.#container = find(document, `${figure} > div`)
    this.#caption = find(document, `${figure} output`)
    this.#options = options
    new ResizeObserver(() => {
      this.#plot?.setSize({ width: this.#container.clientWidth, height })
    }).observe(this.#container)
    // A canvas does not follow the style sheet, so a new colour scheme needs a new plot.
    matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => {
      this.#plot?.destroy()
      this.#plot = undefined
      this.#draw()
    })
  }

  /** Redraws at most once a second. */
  add(second: number, values: readonly (number | null)[]): void {
    if (this.#series.add(second, values)) this.#draw()
  }

  mark(second: number): void {
    this.#marks = [...this.#marks.filter((mark) => mark > second - keptSeconds), second]
  }

  #draw(): void {
    if (typeof uPlot !== 'undefined') {
      this.#plot ??= new uPlot(this.#plotOptions(), this.#series.table, this.#container)
    }
    this.#plot?.setData(this.#series.table)
    this.#updateCaption(this.#plot?.cursor.idx)
  }

  #plotOptions(): UPlot.Options {
    const style = getComputedStyle(this.#container)
    const colour = (name: string) => style.getPropertyValue(name).trim()
    const axis = {
      stroke: colour('--muted'),
      font: `11px ${style.fontFamily}`,
      grid: { stroke: colour('--line'), width: 1 },
      ticks: { show: false },
    }
    const line = { width: 1.5, points: { show: false } }
    return {
      width: this.#container.clientWidth,
      height,
      legend: { show: false },
      cursor: { y: false, points: { size: 6 }, drag: { x: false, y: false } },
      scales: {
        x: { range: (_, min, max) => [Math.min(min, max - minSeconds), max] },
        y: { range: (_, __, max) => [0, Math.max(max * 1.1, this.#options.minRange)] },
      },
      axes: [
        { ...axis, size: 24, space: 90, values: (_, at) => at.map((s) => timeOfDay(s * 1000)) },
        { ...axis, size: 48, space: 28 },
      ],
      series: [
        {},
        { ...line, stroke: colour('--one') },
        { ...line, stroke: colour('--two'), dash: [5, 3] },
      ],
      hooks: {
        draw: [(plot) => this.#drawMarks(plot, colour('--text'))],
        setCursor: [(plot) => this.#updateCaption(plot.cursor.idx)],
      },
    }
  }

  #drawMarks({ ctx, bbox, valToPos }: UPlot, stroke: string): void {
    ctx.save()
    ctx.strokeStyle = stroke
    ctx.lineWidth = devicePixelRatio
    ctx.setLineDash([])
    for (const second of this.#marks) {
      const x = Math.round(valToPos(second, 'x', true))
      if (x < bbox.left) continue
      ctx.beginPath()
      ctx.moveTo(x, bbox.top)
      ctx.lineTo(x, bbox.top + bbox.height)
      ctx.stroke()
    }
    ctx.restore()
  }

  /** `hovered` is the index of the point under the pointer, if any. */
  #updateCaption(hovered: number | null | undefined): void {
    const [times, ...lines] = this.#series.table
    const index = Math.min(hovered ?? keptSeconds, times.length - 1)
    const values = this.#options.lines.map((name, line) => {
      const value = lines[line]?.[index] ?? null
      return `${name} ${value === null ? '–' : this.#options.format(value)}`
    })
    const time = typeof hovered === 'number' ? timeOfDay((times[index] ?? 0) * 1000) : ''
    setTexts(this.#caption, 'span', [...values, time])
  }
}
