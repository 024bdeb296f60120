import type { VNode } from 'preact'
import type { FigureProps } from '../common/language.ts'
import { Action } from './controls.tsx'
import type { Flight, Frame } from './record-run.ts'
import { labelsIn } from './text.ts'

interface InspectorProps extends FigureProps {
  readonly frame: Frame
  readonly inspected: Flight | undefined
  onInspect(id: number | undefined): void
  onDrop(id: number): void
}

/** These belong to the simulation of Byzantine nodes, not to a protocol. */
const HIDDEN_FIELDS = ['story', 'isLie']

/** Lists the messages in flight, shows the fields of one, and drops it. */
export function MessageInspector({
  frame: { inFlight },
  language,
  inspected,
  onInspect,
  onDrop,
}: InspectorProps): VNode {
  const labels = labelsIn[language]
  return (
    <div class="pg-inspector">
      <div class="pg-bar">
        <select
          class="figure-field"
          aria-label={labels.message}
          value={inspected?.id ?? ''}
          onChange={({ currentTarget: { value } }) => onInspect(value === '' ? undefined : Number(value))}
        >
          <option value="">{labels.inspect(inFlight.length)}</option>
          {inFlight.map(({ id, route: [from, to], name }) => (
            <option key={id} value={id}>
              {from} → {to} {name[language]}
            </option>
          ))}
        </select>
        <Action label={labels.drop} isEnabled={inspected !== undefined} run={() => onDrop(inspected!.id)} />
      </div>
      {inspected === undefined ? (
        <div class="pg-hint figure-note">{labels.hint}</div>
      ) : (
        <dl class="pg-fields">
          {fieldsOf(inspected.message).map(([name, value]) => (
            <div key={name}>
              <dt>{name}</dt> <dd>{JSON.stringify(value)}</dd>
            </div>
          ))}
        </dl>
      )}
    </div>
  )
}

const fieldsOf = (message: object): [string, unknown][] =>
  Object.entries(message).filter(([name]) => !HIDDEN_FIELDS.includes(name))
