import type { VNode } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import type { NodeId } from '../../../../src/foundation/ids.ts'
import type { Stage } from '../../../../src/protocols/commit/message.ts'
import type { ProtocolName } from '../../../../src/protocols/story/protocol-names.ts'
import type { NodeView } from './node-view.ts'
import type { Frame } from './record-run.ts'
import { hasLog } from './scenario.ts'
import type { Labels } from './text.ts'

/** Empty columns show where the log will grow. */
const COLUMNS_MIN = 4

interface TableProps {
  readonly protocol: ProtocolName
  readonly frame: Frame
  readonly labels: Labels
  readonly selected: NodeId
  onSelect(node: NodeId): void
}

/** A row for each node: its role, term and election timer, and its log. A row's heading selects the node. */
export function LogTable(props: TableProps): VNode {
  const { protocol, frame, labels, selected, onSelect } = props
  const isLog = hasLog(protocol)
  const length = isLog ? Math.max(COLUMNS_MIN, ...frame.nodes.map(({ entries }) => entries.length)) : 1
  const places = Array.from({ length }, (_, place) => place)
  const box = useRef<HTMLDivElement>(null)
  useLayoutEffect(() => {
    box.current!.scrollLeft = length > COLUMNS_MIN ? box.current!.scrollWidth : 0
  }, [length])

  return (
    <div id="pg-logs" class="pg-logs">
      <div class="pg-scroll" ref={box}>
        <table>
          {isLog && (
            <thead>
              <tr>
                <th scope="col">{protocol === 'raft' ? labels.index : labels.slot}</th>
                {places.map((place) => (
                  <th key={place} scope="col">
                    {place + 1}
                  </th>
                ))}
                <td class="pg-rest" />
              </tr>
            </thead>
          )}
          <tbody>
            {frame.nodes.map((view) => (
              <tr key={view.node} class={`pg-row ${view.role} ${view.node === selected ? 'selected' : ''}`}>
                <th scope="row">
                  <button
                    type="button"
                    aria-pressed={view.node === selected}
                    onClick={() => onSelect(view.node)}
                  >
                    <NodeHeading {...props} view={view} />
                  </button>
                </th>
                {view.role === 'byzantine' ? (
                  <td colSpan={length} class="figure-note">
                    {labels.unchecked}
                  </td>
                ) : (
                  places.map((place) => (
                    <td key={place}>
                      {view.entries[place] && <Entry {...props} entry={view.entries[place]} />}
                    </td>
                  ))
                )}
                <td class="pg-rest" />
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {isLog && <Legend {...props} />}
    </div>
  )
}

function NodeHeading({ protocol, labels, view }: TableProps & { view: NodeView }): VNode {
  const { node, role, term, timeoutInMs } = view
  return (
    <>
      <span class="pg-badge" role="img" aria-label={labels.node(node)}>
        {node}
      </span>
      <span class="pg-state">
        <b>{labels.roles[role]}</b>{' '}
        <span>
          {term !== undefined && `${labels.terms[protocol as keyof Labels['terms']]} ${term}`}
          {timeoutInMs !== undefined && ` · ${Math.ceil(timeoutInMs)} ms`}
        </span>
      </span>
    </>
  )
}

function Entry({
  protocol,
  frame,
  labels,
  entry,
}: TableProps & { entry: NodeView['entries'][number] }): VNode {
  const { value, term, isDecided } = entry
  const kind = isDecided ? 'decided' : 'stored'
  if (value === undefined)
    return (
      <span class="pg-entry missing" role="img" aria-label={labels.missing} title={labels.missing}>
        ?
      </span>
    )
  if (!hasLog(protocol))
    return <span class={`pg-entry ${kind} ${value}`}>{labels.stages[value as Stage]}</span>
  const name = [
    value || labels.noOp,
    isDecided ? decidedLabel(protocol, labels) : labels.stored,
    ...(term === undefined ? [] : [`${labels.terms.raft} ${term}`]),
  ].join(', ')
  return (
    <span
      class={`pg-entry ${kind} ${value === '' ? 'no-op' : ''}`}
      style={value === '' ? {} : { '--tone': `var(--figure-${(frame.proposed.indexOf(value) % 6) + 1})` }}
      role="img"
      aria-label={name}
      title={name}
    >
      {value || 'ø'}
      {term !== undefined && <sub>{term}</sub>}
    </span>
  )
}

const decidedLabel = (protocol: ProtocolName, labels: Labels): string =>
  protocol === 'raft' ? labels.committed : labels.decided

function Legend({ protocol, labels }: TableProps): VNode {
  return (
    <div class="pg-legend figure-note" aria-hidden="true">
      <span>
        <span class="pg-entry" /> {labels.stored}
      </span>
      <span>
        <span class="pg-entry decided" /> {decidedLabel(protocol, labels)}
      </span>
      {protocol !== 'zab' && (
        <span>
          <b>ø</b> {labels.noOp}
        </span>
      )}
      {protocol === 'raft' && (
        <span>
          <b>
            A<sub>1</sub>
          </b>{' '}
          {labels.terms.raft} 1
        </span>
      )}
    </div>
  )
}
