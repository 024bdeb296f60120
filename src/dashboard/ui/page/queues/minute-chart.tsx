import type { Signal } from '@preact/signals'
import { niceStep } from '../../common/scale.ts'
import { language } from '../language.tsx'
import { queueText } from './job-state.tsx'

interface MinuteChartProps {
  readonly title: string
  /** The headline number above the chart and its caption. They describe the selected minute, or else the whole hour. */
  readonly reading: readonly [figure: string, caption: string]
  readonly startsAtMs: readonly number[]
  readonly bars: readonly number[]
  /** Lighter bars behind `bars`, such as a higher percentile. */
  readonly backBars?: readonly number[]
  readonly format: (value: number) => string
  readonly isBad?: boolean
  /** The index of the selected minute, which the charts of a page share. */
  readonly selected: Signal<number | undefined>
}

const HEIGHT = 100
/** The minimum height of a bar, which keeps a small value visible beside a large one. */
const BAR_HEIGHT_MIN = 2
const STEPS: Readonly<Record<string, number>> = {
  ArrowLeft: -1,
  ArrowDown: -1,
  ArrowRight: 1,
  ArrowUp: 1,
  Home: Number.NEGATIVE_INFINITY,
  End: Number.POSITIVE_INFINITY,
}

const clock = (ms: number): string =>
  new Date(ms).toLocaleTimeString(language.value, { timeStyle: 'short', hourCycle: 'h23' })

/** One bar per minute. The pointer or the arrow keys select a minute. */
export function MinuteChart({
  title,
  reading,
  startsAtMs,
  bars,
  backBars = [],
  format,
  isBad,
  selected,
}: MinuteChartProps) {
  const at = selected.value
  const last = bars.length - 1
  const top = niceStep(Math.max(1, ...bars, ...backBars))
  const time = at === undefined ? queueText.value.activity.title : clock(startsAtMs[at]!)
  const select = (index: number): void => {
    selected.value = Math.max(0, Math.min(last, index))
  }
  const clear = (): void => {
    selected.value = undefined
  }
  const point = (event: PointerEvent): void => {
    const { left, width } = (event.currentTarget as Element).getBoundingClientRect()
    select(Math.floor((bars.length * (event.clientX - left)) / width))
  }
  const outline = (values: readonly number[]): string =>
    values
      .map((value, i) =>
        value > 0
          ? `M${i + 0.1} ${HEIGHT}v${-Math.max(BAR_HEIGHT_MIN, (HEIGHT * value) / top)}h.8V${HEIGHT}z`
          : '',
      )
      .join('')
  return (
    <div class={`minute-chart card ${isBad ? 'bad' : 'busy'}`}>
      <h3>
        {title} {at !== undefined && <time>{time}</time>}
      </h3>
      <p class="reading">
        <b>{reading[0]}</b> <span>{reading[1]}</span>
      </p>
      <div
        role="slider"
        tabIndex={0}
        aria-label={title}
        aria-valuemin={0}
        aria-valuemax={last}
        aria-valuenow={at ?? last}
        aria-valuetext={`${time}: ${reading.join(' ')}`}
        onPointerDown={point}
        onPointerMove={point}
        onPointerLeave={(event) => event.pointerType === 'mouse' && clear()}
        onBlur={clear}
        onKeyDown={(event) => {
          const step = STEPS[event.key]
          if (event.key === 'Escape') clear()
          if (step === undefined) return
          event.preventDefault()
          select((at ?? bars.length) + step)
        }}
      >
        <p class="scale">{format(top)}</p>
        <svg viewBox={`0 0 ${bars.length} ${HEIGHT}`} preserveAspectRatio="none" aria-hidden="true">
          {at !== undefined && <rect x={at - 0.2} width={1.4} height={HEIGHT} />}
          <path class="back" d={outline(backBars)} />
          <path d={outline(bars)} />
        </svg>
        <p class="scale">
          <span>{clock(startsAtMs[0]!)}</span>
          <span>{queueText.value.activity.now}</span>
        </p>
      </div>
    </div>
  )
}
