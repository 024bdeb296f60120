import type { KeyShare } from '../../../../cluster/wire/node-status.ts'
import { messages } from '../language.tsx'
import { Badge } from '../shell/parts.tsx'
import { condition, health, lostSince } from '../state.ts'

const tones = { all: 'good', some: 'warn', none: 'bad' } as const

/** What can be read and written in each keyspace, and through which nodes. It appears only while something cannot. */
export function AccessTable() {
  const keyspaces = health.value?.access
  if (keyspaces === undefined || lostSince.value !== undefined || condition.value.level === 'electing')
    return null
  const text = messages.value.access
  const cell = (share: KeyShare) => (
    <td>
      <Badge tone={tones[share]}>{text.shares[share]}</Badge>
    </td>
  )
  return (
    <section class="access" aria-label={text.title}>
      <h2>{text.title}</h2>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be focusable. */}
      <div class="scroll" tabIndex={0}>
        <table>
          <thead>
            <tr>
              {[messages.value.keys.keyspace, text.through, text.writes, text.reads, text.eventualReads].map(
                (title) => (
                  <th key={title}>{title}</th>
                ),
              )}
            </tr>
          </thead>
          {keyspaces.map(({ name, kind, through }) => (
            <tbody key={name} data-keyspace={name}>
              {through.map(({ nodes, writes, reads, eventual_reads }, i) => (
                <tr key={nodes[0]}>
                  {i === 0 && (
                    <th scope="rowgroup" rowSpan={through.length}>
                      {kind === 'system' ? text.ordinary : name}
                    </th>
                  )}
                  <td>{nodes.join(', ')}</td>
                  {cell(writes)}
                  {cell(reads)}
                  {cell(eventual_reads)}
                </tr>
              ))}
            </tbody>
          ))}
        </table>
      </div>
      <p class="quiet">{text.hint}</p>
    </section>
  )
}
