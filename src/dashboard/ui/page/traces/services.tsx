import type { Contents } from '../../../../server/api/console/lists.ts'
import type { ServiceGraphJson } from '../../../../server/traces/traces-json.ts'
import { formatDuration } from '../../common/scale.ts'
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
import { ServiceGraph } from './service-graph.tsx'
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
      {hasTraces.value && <Calls down={down} />}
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

/** The calls between services in the minute before the selected time, or in the last 15 minutes if none is selected. */
function Calls({ down }: { readonly down: readonly string[] }) {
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
      <h2>{at === undefined ? names.graph : names.graphBefore(timeOfDay(at))}</h2>
      <Loaded of={graph}>
        {({ calls }) => (
          <>
            {calls.length > 0 && <ServiceGraph calls={calls} down={down} />}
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
