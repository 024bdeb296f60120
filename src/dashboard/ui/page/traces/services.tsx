import { useRef } from 'preact/hooks'
import type { Contents } from '../../../../server/api/console/lists.ts'
import type { ServiceGraphJson } from '../../../../server/traces/traces-json.ts'
import { formatCount, formatDuration } from '../../common/scale.ts'
import { type ArrowShape, arrowsOf, BOX_HEIGHT, BOX_WIDTH, COLUMN, ROW } from '../../view/service-arrows.ts'
import { type GridPosition, layOutServices } from '../../view/service-layout.ts'
import { timeOfDay } from '../clock.ts'
import { age, messages, shellText } from '../language.tsx'
import { useContents } from '../polling/use-contents.ts'
import { useRoute } from '../polling/use-polled.ts'
import { hasTraces } from '../shell/console-info.ts'
import { ContentsTable } from '../shell/contents-table.tsx'
import { Loaded } from '../shell/loaded.tsx'
import { Badge, Count, PageHead } from '../shell/parts.tsx'
import { type Column, Table } from '../shell/table.tsx'
import { selectedAt, shownAt } from '../state.ts'
import { rangeBefore } from './traces.tsx'

type Call = ServiceGraphJson['calls'][number]

/** `#/services`: the service instances, the open circuit breakers, and the calls between services. */
export function ServicesSection() {
  const { services: names, store } = messages.value
  const services = useContents('services')
  const down = services.items?.filter(({ down }) => down !== undefined).map(({ name }) => name) ?? []
  return (
    <>
      <PageHead title={shellText.value.sections.services} />
      <ContentsTable
        of={services}
        empty={store.noServices}
        columns={[
          { title: names.service, kind: 'name', cell: ({ name }) => name },
          { title: names.state, cell: stateOf },
          { title: names.process, cell: processesOf },
          {
            title: names.address,
            cell: ({ processes, down }) =>
              (down ?? processes).map(({ url, since }) => (
                <div key={`${url} ${since}`} class={down && 'quiet'}>
                  {url}
                </div>
              )),
          },
          { title: names.breakers, kind: 'sentence', cell: breakersOf },
        ]}
      />
      {down.length > 0 && <p class="footnote">{names.downMeans}</p>}
      {hasTraces.value && <Calls />}
    </>
  )
}

/** A function that is wrapped with `guard` has no instances, and so no state. */
function stateOf({ processes, down }: Contents['services']) {
  const names = messages.value.services
  if (down !== undefined) return <Badge tone="bad">{names.down}</Badge>
  return processes.length > 0 && <Badge tone="good">{names.up}</Badge>
}

const processesOf = ({ processes, down }: Contents['services']) =>
  (down ?? processes).map(({ url, by, since }) => (
    <div key={`${url} ${since}`} class={down && 'quiet'}>
      {by} {!down && <span class="quiet">{messages.value.contents.for(age(shownAt.value - since))}</span>}
    </div>
  ))

function breakersOf({ breakers }: Contents['services']) {
  const names = messages.value.services
  return breakers.map(({ by, route, url, state }) => (
    <div key={`${by} ${route} ${url}`} class="problem">
      {route === undefined || url === undefined
        ? (state === 'open' ? names.guardStopped : names.guardTrying)(by)
        : (state === 'open' ? names.stopped : names.trying)(by, route, url)}
    </div>
  ))
}

/** The calls between services in the minute before the selected time, or in all retained data if none is selected. */
function Calls() {
  const at = selectedAt.value
  const names = messages.value.services
  const graph = useRoute<ServiceGraphJson>(
    '/v1/dashboard/service-graph',
    at === undefined ? { from: '0' } : rangeBefore(at),
  )
  const columns: Column<Call>[] = [
    { title: names.from, kind: 'name', cell: ({ from }) => from },
    { title: names.to, cell: ({ to }) => to },
    { title: names.calls, kind: 'number', cell: ({ calls }) => <Count of={calls} /> },
    { title: names.failed, kind: 'number', cell: ({ errors }) => <Count of={errors} isBad /> },
    { title: names.half, kind: 'number', cell: ({ p50_ms }) => formatDuration(1_000 * p50_ms) },
    { title: names.most, kind: 'number', cell: ({ p99_ms }) => formatDuration(1_000 * p99_ms) },
  ]
  return (
    <>
      <h2>{names.graph}</h2>
      <Loaded of={graph}>
        {({ calls }) => (
          <>
            {calls.length > 0 && <Graph calls={calls} />}
            <Table
              items={calls}
              keyOf={({ from, to }) => `${from}\0${to}`}
              empty={at === undefined ? names.none : names.noneBefore(timeOfDay(at))}
              columns={columns}
            />
          </>
        )}
      </Loaded>
    </>
  )
}

const NAME_CHARACTERS_MAX = 20

/** A diagram of the same data as the table. */
function Graph({ calls }: { readonly calls: readonly Call[] }) {
  const known = useRef<ReadonlyMap<string, GridPosition>>(new Map())
  const places = layOutServices([...calls], known.current)
  known.current = places
  const all = [...places.values()]
  const width = Math.max(...all.map(({ column }) => column)) * COLUMN + BOX_WIDTH + 4
  // Sort the edges by how many columns they span, then by service name, so that the layout stays stable as call counts
  // change.
  const ways = calls
    .map((call) => ({ call, from: places.get(call.from)!, to: places.get(call.to)! }))
    .map((way) => ({
      ...way,
      key: `${Math.abs(way.to.column - way.from.column)}\0${way.call.from}\0${way.call.to}`,
    }))
    .sort((one, other) => (one.key < other.key ? -1 : 1))
  const { shapes, height } = arrowsOf(ways)
  const most = Math.max(...calls.map((call) => call.calls))
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be focusable.
    <div class="scroll" tabIndex={0}>
      <svg
        class="services"
        width={width}
        style={{ minWidth: `${0.75 * width}px` }}
        viewBox={`-2 -6 ${width} ${height + 10}`}
        aria-hidden="true"
      >
        {ways.map(({ key, call }, at) => (
          <Arrow key={key} call={call} shape={shapes[at]!} share={call.calls / most} />
        ))}
        {[...places].map(([name, { column, row }]) => (
          <g key={name} transform={`translate(${column * COLUMN} ${row * ROW})`}>
            <title>{name}</title>
            <rect width={BOX_WIDTH} height={BOX_HEIGHT} rx="8" />
            <text x={BOX_WIDTH / 2} y={BOX_HEIGHT / 2 + 5}>
              {name.length > NAME_CHARACTERS_MAX ? `${name.slice(0, NAME_CHARACTERS_MAX - 1)}…` : name}
            </text>
          </g>
        ))}
      </svg>
    </div>
  )
}

interface ArrowProps {
  readonly call: Call
  readonly shape: ArrowShape
  /** The number of calls, as a fraction of the busiest edge. */
  readonly share: number
}

function Arrow({ call: { calls, errors, p99_ms }, shape: { path, label }, share }: ArrowProps) {
  return (
    <g class={errors > 0 ? 'failing' : ''}>
      <path d={path} stroke-width={1 + 2 * share} />
      <text {...label}>
        {errors > 0
          ? messages.value.services.someFailed(formatCount(errors), formatCount(calls))
          : `≤ ${formatDuration(1_000 * p99_ms)}`}
      </text>
    </g>
  )
}
