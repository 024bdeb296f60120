import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { NodeId } from '../../../../src/foundation/ids.ts'
import type { StoryAction } from '../../../../src/proof/simulation/agreement/stories/story-cluster.ts'
import type { Frame } from './record-run.ts'
import { allowsLiars, crash, hasLog, isValue, LIARS_MAX, type Scenario, withLiars } from './scenario.ts'
import type { Labels } from './text.ts'

interface ControlsProps {
  readonly scenario: Scenario
  readonly frame: Frame
  readonly labels: Labels
  readonly selected: NodeId
  onAct(action: StoryAction): void
  onChange(scenario: Scenario): void
  onRefuse(reason: string): void
}

const toggled = (nodes: readonly NodeId[], node: NodeId): NodeId[] =>
  nodes.includes(node) ? nodes.filter((each) => each !== node) : [...nodes, node].sort((a, b) => a - b)

/** A button that became `disabled` would lose the keyboard focus. */
export function Action({
  label,
  isEnabled = true,
  run,
}: {
  label: string
  isEnabled?: boolean
  run(): void
}): VNode {
  return (
    <button type="button" class="figure-button" aria-disabled={!isEnabled} onClick={() => isEnabled && run()}>
      {label}
    </button>
  )
}

/** What the reader can do to the selected node, and as a client. */
export function Controls(props: ControlsProps): VNode {
  const { scenario, frame, labels, selected: node, onAct, onChange, onRefuse } = props
  const { protocol, liars } = scenario
  const { role, timeoutInMs } = frame.nodes.find((view) => view.node === node)!

  function changeSide(): void {
    const apart = toggled(frame.apart, node)
    onAct({ type: 'partition', apart: apart.length === frame.nodes.length ? [] : apart })
  }
  function toggleLiar(): void {
    const next = toggled(liars, node)
    if (next.length > LIARS_MAX) onRefuse(labels.tooManyLiars(LIARS_MAX))
    else onChange(withLiars(protocol, next))
  }
  const heal = (
    <Action
      label={labels.heal}
      isEnabled={frame.apart.length > 0}
      run={() => onAct({ type: 'partition', apart: [] })}
    />
  )

  return (
    <div class="pg-controls">
      <fieldset class="pg-bar" aria-label={labels.node(node)}>
        <b>{labels.node(node)}</b>
        <Action
          label={role === 'down' ? labels.restart : labels.crash}
          isEnabled={role !== 'byzantine'}
          run={() => onAct(role === 'down' ? { type: 'restart', node } : crash(node))}
        />
        <Action label={frame.apart.includes(node) ? labels.rejoin : labels.cutOff} run={changeSide} />
        {protocol === 'raft' && (
          <Action
            label={labels.timeOut}
            isEnabled={timeoutInMs !== undefined}
            run={() => onAct({ type: 'timeout', node })}
          />
        )}
        {allowsLiars(protocol) && (
          <button
            type="button"
            class="figure-button"
            aria-pressed={role === 'byzantine'}
            onClick={toggleLiar}
          >
            {labels.lie}
          </button>
        )}
        {!hasLog(protocol) && heal}
      </fieldset>
      {hasLog(protocol) && <Client {...props} heal={heal} />}
    </div>
  )
}

function Client({
  scenario,
  frame,
  labels,
  selected,
  onAct,
  onRefuse,
  heal,
}: ControlsProps & { heal: VNode }): VNode {
  const [typed, setTyped] = useState<string>()
  const shown =
    typed ?? [...'ABCDEFGHIJKLMNOPQRSTUVWXYZ'].find((each) => !frame.proposed.includes(each)) ?? ''

  function submit(node?: NodeId): void {
    const value = shown.trim()
    if (!isValue(value) || frame.proposed.includes(value)) return onRefuse(labels.invalidValue)
    onAct(node === undefined ? { type: 'propose', value } : { type: 'send', node, value })
    setTyped(undefined)
  }

  return (
    <form
      class="pg-bar"
      onSubmit={(event) => {
        event.preventDefault()
        submit()
      }}
    >
      <input
        class="figure-field"
        aria-label={labels.value}
        title={labels.value}
        value={shown}
        onInput={({ currentTarget }) => setTyped(currentTarget.value)}
      />
      <button type="submit" class="figure-button">
        {labels.propose}
      </button>
      {scenario.protocol === 'raft' && (
        <Action label={labels.sendTo(selected)} run={() => submit(selected)} />
      )}
      {heal}
    </form>
  )
}
