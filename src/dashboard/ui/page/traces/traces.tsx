import type { TracesJson } from '../../../../server/traces/traces-json.ts'
import { formatDuration } from '../../common/scale.ts'
import { href } from '../../view/address.ts'
import { findingText } from '../../view/trace-finding.ts'
import { timeOfDay } from '../clock.ts'
import { messages, shellText } from '../language.tsx'
import { useRoute } from '../polling/use-polled.ts'
import { Loaded } from '../shell/loaded.tsx'
import { address, hrefWith } from '../shell/location.ts'
import { LinkTabs, PageHead, type SectionProps } from '../shell/parts.tsx'
import { type Column, Table } from '../shell/table.tsx'
import { selectedAt } from '../state.ts'
import { TracePage } from './trace-page.tsx'

const LIMIT = 30
/**
 * When the user selects a past time, the list shows the traces that started in a window of this length before that
 * time.
 */
const BEFORE_MS = 60_000

/** The Traces section: `#/traces` lists traces, and `#/traces/ID` shows one. */
export const TracesSection = ({ path: [id] }: SectionProps) =>
  id === undefined ? <TraceList /> : <TracePage key={id} id={id} />

/** Lists traces, each with its diagnosis (finding). By default failed traces come first, then the slowest. */
function TraceList() {
  const { order = 'worst' } = address.value.query
  const at = selectedAt.value
  const names = messages.value.traces
  const polled = useRoute<TracesJson>('/v1/dashboard/traces', {
    order,
    limit: String(LIMIT),
    ...rangeBefore(at),
  })
  const columns: Column<TracesJson['traces'][number]>[] = [
    {
      title: names.request,
      kind: 'name',
      cell: ({ trace_id, name }) => <a href={href(['traces', trace_id])}>{name}</a>,
    },
    { title: messages.value.services.service, cell: ({ service }) => service },
    { title: names.began, cell: ({ started_ms }) => timeOfDay(started_ms) },
    { title: names.took, kind: 'number', cell: ({ took_ms }) => formatDuration(1_000 * took_ms) },
    {
      title: names.matters,
      kind: 'sentence',
      cell: (trace) => <span class={trace.error === null ? '' : 'problem'}>{findingText(trace, names)}</span>,
    },
  ]
  return (
    <>
      <PageHead title={shellText.value.sections.traces} />
      <LinkTabs
        label={names.first}
        tabs={Object.entries(names.orders).map(([each, text]) => ({
          text,
          href: hrefWith({ order: each }),
          isCurrent: each === order,
        }))}
      />
      <Loaded of={polled}>
        {({ traces }) => (
          <Table
            items={traces}
            keyOf={({ trace_id }) => trace_id}
            empty={at === undefined ? names.none : names.noneBefore(timeOfDay(at))}
            columns={columns}
          />
        )}
      </Loaded>
      <p class="footnote">{names.retained}</p>
    </>
  )
}

/** The query for the minute before a selected time. In the live view it is empty, which selects all retained data. */
export const rangeBefore = (at: number | undefined): Readonly<Record<string, string>> =>
  at === undefined ? {} : { from: String(at - BEFORE_MS), to: String(at) }
