import { useState } from 'preact/hooks'
import { spanLabel } from '../../../../server/traces/span-label.ts'
import { type NestedSpan, orderSpans } from '../../../../server/traces/span-order.ts'
import type { TraceJson } from '../../../../server/traces/traces-json.ts'
import { formatDuration } from '../../common/scale.ts'
import { messages } from '../language.tsx'

const SHOWN_AT_FIRST = 100
const DEPTH_MAX = 12

/** A waterfall chart of one trace, with each span below its parent. */
export function Waterfall({ trace }: { readonly trace: TraceJson }) {
  const [isWhole, setWhole] = useState(false)
  const { trace_id: id, parts, found_in } = trace
  const from = Math.min(...parts.map(({ started_ms }) => started_ms))
  const lengthMs = Math.max(...parts.map(({ started_ms, took_ms }) => started_ms + took_ms)) - from
  const placed = orderSpans(parts)
  const services = new Map(parts.map(({ span_id, service }) => [span_id, service]))
  return (
    <div class="waterfall">
      <table>
        <thead>
          <tr>
            <th scope="col">{messages.value.traces.part}</th>
            <th scope="col" class="number">
              {messages.value.traces.took}
            </th>
            <th scope="col" class="scale">
              <span>0</span>
              <span>{formatDuration(500 * lengthMs)}</span>
              <span>{formatDuration(1_000 * lengthMs)}</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {placed.slice(0, isWhole ? undefined : SHOWN_AT_FIRST).map((each) => (
            <SpanRow
              key={each.part.span_id}
              {...each}
              isNewService={services.get(each.part.parent_id ?? '') !== each.part.service}
              isFound={each.part.span_id === found_in}
              left={(each.part.started_ms - from) / (lengthMs || 1)}
              width={each.part.took_ms / (lengthMs || 1)}
            />
          ))}
        </tbody>
      </table>
      {!isWhole && placed.length > SHOWN_AT_FIRST && (
        <button type="button" onClick={() => setWhole(true)}>
          {messages.value.traces.all(placed.length)}
        </button>
      )}
      <p class="quiet">
        <code>dure trace show {id.slice(0, 12)}</code>
      </p>
    </div>
  )
}

interface SpanRowProps extends NestedSpan {
  readonly isNewService: boolean
  /** Whether this is the span that the trace's diagnosis (its finding) points to. */
  readonly isFound: boolean
  /** The offset and the width, as fractions of the whole trace. */
  readonly left: number
  readonly width: number
}

function SpanRow({ part, depth, isNewService, isFound, left, width }: SpanRowProps) {
  const { title, details } = spanLabel(part)
  return (
    <tr class={`${part.error === null ? '' : 'failed'} ${isFound ? 'found' : ''}`}>
      <th
        scope="row"
        title={`${title} ${part.error ?? details}`}
        style={{ '--depth': Math.min(depth, DEPTH_MAX) }}
      >
        {isNewService && <b>{part.service} </b>}
        {title}
        {part.error !== null ? (
          <span class="problem"> {part.error}</span>
        ) : (
          details !== '' && <span class="quiet"> {details}</span>
        )}
      </th>
      <td class="number">{formatDuration(1_000 * part.took_ms)}</td>
      <td>
        <i style={{ marginLeft: `${100 * left}%`, width: `${100 * width}%` }} />
      </td>
    </tr>
  )
}
