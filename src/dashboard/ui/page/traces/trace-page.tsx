import { useRef } from 'preact/hooks'
import type { TraceJson } from '../../../../server/traces/traces-json.ts'
import { formatCount } from '../../common/scale.ts'
import { href } from '../../view/address.ts'
import { findingText } from '../../view/trace-finding.ts'
import { messages, shellText } from '../language.tsx'
import { get, Missing } from '../polling/server.ts'
import { usePolled } from '../polling/use-polled.ts'
import { apiPath } from '../shell/api.ts'
import { Loaded } from '../shell/loaded.tsx'
import { Facts, PageHead, Time } from '../shell/parts.tsx'
import { Waterfall } from './waterfall.tsx'

/** One trace. A link to it can be followed before its spans have arrived, so the page waits for them. */
export function TracePage({ id }: { readonly id: string }) {
  const { found, error } = usePolled(`trace ${id}`, () => readTrace(id))
  // A trace that is evicted while the user reads it stays on the page.
  const last = useRef<TraceJson | undefined>(undefined)
  last.current = found ?? last.current
  return (
    <>
      <PageHead
        title={last.current?.name ?? id}
        crumbs={[[shellText.value.sections.traces, href(['traces'])]]}
      />
      <Loaded of={{ found: last.current ?? found, error }}>
        {(trace) => (trace === null ? <Waiting /> : <Trace trace={trace} />)}
      </Loaded>
    </>
  )
}

/** Resolves to null if no node has the trace. */
async function readTrace(id: string): Promise<TraceJson | null> {
  try {
    return await get<TraceJson>(apiPath`/v1/dashboard/traces/${id}`, {})
  } catch (error) {
    if (error instanceof Missing) return null
    throw error
  }
}

function Waiting() {
  const { missing, missingWhy, missingForever } = messages.value.traces
  return (
    <div class="empty" role="status">
      <b>{missing}</b>
      <p>{missingWhy}</p>
      <p class="footnote">{missingForever}</p>
    </div>
  )
}

function Trace({ trace }: { readonly trace: TraceJson }) {
  const { traces: names, services } = messages.value
  return (
    <>
      <p class={`banner ${trace.error === null ? 'neutral' : 'bad'}`}>{findingText(trace, names)}</p>
      <Facts
        of={[
          [services.service, trace.service],
          [names.began, <Time ms={trace.started_ms} />],
          [names.spans, formatCount(trace.spans)],
          [names.id, trace.trace_id],
        ]}
      />
      <Waterfall trace={trace} />
    </>
  )
}
