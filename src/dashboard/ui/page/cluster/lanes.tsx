import { computed, effect, signal } from '@preact/signals'
import { useEffect, useRef } from 'preact/hooks'
import type { VerdictRecord } from '../../../../server/timeline/verdict-rows.ts'
import { forgetPalette } from '../../common/page/palette.ts'
import { Surface } from '../../common/page/surface.ts'
import { formatCount, type TimeRange } from '../../common/scale.ts'
import type { NodeHistory } from '../../view/histories.ts'
import type { Messages } from '../../view/messages/en.ts'
import { blockSeries, secondSeries } from '../../view/series.ts'
import { timeOfDay } from '../clock.ts'
import { dataText } from '../data/data-text.ts'
import { messages, shellText, Text } from '../language.tsx'
import { useContents } from '../polling/use-contents.ts'
import { choose, goLive, hrefAtSelectedTime, pointed, range } from '../selected-time.ts'
import { histories, selectedAt, shownAt } from '../state.ts'
import { drawCursor, drawLanes, type Lane } from './lanes-chart.ts'

/** Incremented when the same data must be redrawn, after a resize or a theme change. */
const styleRevision = signal(0)

export function redrawLanes(): void {
  forgetPalette()
  styleRevision.value++
}

/** The timeline. A click selects the time that the headline and the nodes show. */
export function Lanes() {
  const box = useRef<HTMLDivElement>(null)
  useEffect(() => {
    const surface = new Surface(box.current!, {
      get range() {
        return range.value
      },
      moment: undefined,
      brush: undefined,
    })
    const resized = new ResizeObserver(redrawLanes)
    resized.observe(box.current!)
    const stop = effect(() => {
      void styleRevision.value
      const isLive = selectedAt.value === undefined && pointed.value === undefined
      const at = pointed.value ?? shownAt.value
      drawLanes(surface, {
        range: range.value,
        histories: histories.value,
        verdicts: verdicts.value,
        lanes: lanes.value.filter((lane) => !isQuiet(lane)),
        at,
        isLive,
      })
      drawCursor(surface, selectedAt.value, pointed.value)
    })
    const forget = listen(surface)
    return () => {
      stop()
      forget()
      resized.disconnect()
    }
  }, [])
  const lengthMs = range.value.to - range.value.from
  const names = messages.value.lanes
  const { items: tests } = useContents('verdicts')
  useEffect(() => {
    verdicts.value = tests ?? []
  }, [tests?.[0]?.name, tests?.length])
  const hasTests = tests !== undefined && tests.length > 0
  const quiet = [
    ...lanes.value.filter(isQuiet).map(({ name }) => name),
    ...(hasTests ? [] : [names.tests.name]),
  ]
  return (
    <section aria-labelledby="lanes">
      <div class="head">
        <h2 id="lanes">
          {selectedAt.value === undefined
            ? names.last(span(lengthMs))
            : names.until(span(lengthMs), timeOfDay(range.value.to))}
        </h2>
        {selectedAt.value === undefined ? <p class="hint">{names.hint}</p> : <PastPages />}
      </div>
      <div class="chart" ref={box}>
        <canvas
          tabIndex={0}
          role="slider"
          aria-label={names.moment}
          aria-valuemin={0}
          aria-valuemax={Math.round(lengthMs / 1_000)}
          aria-valuenow={Math.round((shownAt.value - range.value.from) / 1_000)}
          aria-valuetext={selectedAt.value === undefined ? names.now : timeOfDay(selectedAt.value)}
        />
      </div>
      <p class="hint">
        {names.sampled} {quiet.length > 0 && names.quiet(quiet)} {!hasTests && <Text of={names.noTests} />}
      </p>
    </section>
  )
}

/** Links to the other pages that can show the selected time. */
function PastPages() {
  const { tabs } = dataText.value
  const { sections } = shellText.value
  return (
    <p class="hint past-pages">
      {messages.value.lanes.alsoThen}
      <a href={hrefAtSelectedTime(['data', 'keys'])}>{tabs.keys}</a>
      <a href={hrefAtSelectedTime(['data', 'locks'])}>{tabs.locks}</a>
      <a href={hrefAtSelectedTime(['services'])}>{sections.services}</a>
      <a href={hrefAtSelectedTime(['traces'])}>{sections.traces}</a>
    </p>
  )
}

const span = (ms: number): string =>
  ms < 60_000
    ? `${Math.round(ms / 1_000)}${messages.value.units.seconds}`
    : `${Math.round(ms / 60_000)}${messages.value.units.minutes}`

/**
 * How long the charts keep showing a sample when no newer one follows. Node statistics arrive every second. Statistics
 * of building blocks, such as queues, are sampled every few seconds, or once a minute if there are very many.
 */
const [SECOND_HOLDS_MS, BLOCKS_HOLD_MS] = [4_000, 65_000]

/** The verdicts of tests and chaos runs. */
const verdicts = signal<readonly VerdictRecord[]>([])

/**
 * Whether a metric's chart row (lane) is hidden because all its values are known to be zero. Such lanes are only listed
 * by name.
 */
const isQuiet = ({ isAlways, series }: Lane): boolean =>
  isAlways !== true && series.values.every((value) => value === 0) && series.isLowerBound?.at(-1) !== true

const lanes = computed(() => lanesOf(histories.value, range.value, messages.value.lanes))

function lanesOf(all: readonly NodeHistory[], shown: TimeRange, names: Messages['lanes']): Lane[] {
  const { requests, failed, p99, behind } = secondSeries(all, shown)
  const second = { holdMs: SECOND_HOLDS_MS, format: formatCount, isAlways: true } as const
  const block = { holdMs: BLOCKS_HOLD_MS, format: formatCount } as const
  const always: Lane[] = [
    { ...second, ...names.requests, series: requests, wrong: failed, color: 'ok' },
    { ...second, ...names.p99, series: p99, color: 'fault', format: milliseconds },
    { ...second, ...names.behind, series: behind, color: 'unknown' },
  ]
  const blocks: Lane[] = [
    { ...block, ...names.jobs, series: blockSeries(all, 'jobs_waiting'), color: 'ok' },
    {
      ...block,
      ...names.events,
      series: blockSeries(all, 'events_behind'),
      color: 'unknown',
    },
    {
      ...block,
      ...names.deadLetters,
      series: blockSeries(all, 'dead_letters'),
      color: 'wrong',
    },
    { ...block, ...names.locks, series: blockSeries(all, 'locks_held'), color: 'ok' },
    {
      ...block,
      ...names.lockWaits,
      series: blockSeries(all, 'locks_waited_for'),
      color: 'unknown',
    },
    { ...block, ...names.sagas, series: blockSeries(all, 'sagas_open'), color: 'ok' },
    { ...block, ...names.stuckSagas, series: blockSeries(all, 'sagas_stuck'), color: 'wrong' },
    { ...block, ...names.services, series: blockSeries(all, 'service_processes'), color: 'ok' },
    { ...block, ...names.breakers, series: blockSeries(all, 'open_breakers'), color: 'wrong' },
  ]
  return [...always, ...blocks]
}

const milliseconds = (ms: number): string =>
  ms === 0 ? '–' : `${ms >= 10 ? Math.round(ms) : Number(ms.toPrecision(2))} ms`

function listen(surface: Surface): () => void {
  const { canvas } = surface
  const timeOf = (event: PointerEvent): number =>
    surface.timeOf(event.clientX - canvas.getBoundingClientRect().left)
  const isOnAxis = (ms: number): boolean => ms >= range.value.from && ms <= range.value.to
  const listeners = {
    pointerdown: (event: PointerEvent) => {
      if (event.button !== 0) return
      canvas.setPointerCapture(event.pointerId)
      choose(timeOf(event))
    },
    pointermove: (event: PointerEvent) => {
      const ms = timeOf(event)
      if (canvas.hasPointerCapture(event.pointerId)) choose(ms)
      pointed.value = isOnAxis(ms) ? ms : undefined
    },
    pointerleave: () => {
      pointed.value = undefined
    },
    keydown: (event: KeyboardEvent) => {
      const steps: Readonly<Record<string, number>> = {
        ArrowLeft: -1,
        ArrowRight: 1,
        PageDown: -30,
        PageUp: 30,
      }
      const step = steps[event.key]
      if (event.key === 'Escape' || event.key === 'End') goLive()
      else if (event.key === 'Home') choose(range.value.from)
      else if (step === undefined) return
      else choose(shownAt.value + step * 1_000 * (event.shiftKey ? 10 : 1))
      event.preventDefault()
    },
  }
  for (const [name, listener] of Object.entries(listeners))
    canvas.addEventListener(name, listener as EventListener)
  return () => {
    for (const [name, listener] of Object.entries(listeners))
      canvas.removeEventListener(name, listener as EventListener)
  }
}
