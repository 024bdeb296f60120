import type { VNode } from 'preact'
import type { Fault, Processes } from '../../demo/controls.ts'
import type { ClusterFault, NodeView } from '../../demo/local-cluster.ts'
import { Notice, useAction } from './action.tsx'
import { call, poll, settings } from './api.ts'
import { text } from './language.ts'

const serviceTones = { running: 'good', starting: 'warn', stopped: 'bad' } as const
const nodeTones = { leader: 'good', follower: 'plain', 'no-leader': 'warn', down: 'bad' } as const
const processes = poll(() => call<Processes>('GET', '/demo/processes'), 2_000)

/** Groups the nodes that can reach each other. A node that has been killed no longer knows its side, but the others do. */
function sidesOf(nodes: readonly NodeView[]): NodeView[][] {
  const blockersOf = ({ id }: NodeView): string => nodes.map(({ blocked }) => blocked.includes(id)).join()
  return [...Map.groupBy(nodes, blockersOf).values()]
}

export function Faults(): VNode {
  const { faults: words, stale } = text.value
  const { services = [], nodes = [], log = [] } = processes.data.value ?? {}
  const sides = sidesOf(nodes)
  const action = useAction()
  const isLocked = action.isBusy || settings.token === undefined
  const inject = (fault: Fault) => () =>
    action.run(() => call('POST', '/demo/faults', fault).then(processes.refresh))
  const clusterButton = (fault: ClusterFault, isPossible: boolean): VNode => (
    <button type="button" disabled={isLocked || !isPossible} onClick={inject({ action: fault })}>
      {words.clusterActions[fault]}
    </button>
  )

  return (
    <section aria-label={words.title}>
      <div class="heading">
        <h2>{words.title}</h2>
      </div>
      <ul class="services">
        {services.map(({ name, state }) => {
          const next = state === 'stopped' ? 'start' : 'kill'
          // A service that you add is shown by its name until it has a label.
          const title = (words.services as Partial<Record<string, string>>)[name] ?? name
          const label = words.serviceAction(words.serviceActions[next], title.toLowerCase())
          return (
            <li key={name} class={serviceTones[state]}>
              <span>{title}</span> <strong>{words.serviceStates[state]}</strong>
              <button
                type="button"
                aria-label={label}
                disabled={isLocked}
                onClick={inject({ action: next, service: name })}
              >
                {words.serviceActions[next]}
              </button>
            </li>
          )
        })}
      </ul>
      {processes.data.value?.services.length === 0 && <p class="quiet">{words.elsewhere}</p>}
      {nodes.length > 0 && (
        <>
          <ul class="nodes">
            {sides.flatMap((side) =>
              side.map(({ id, state }, i) => (
                <li key={id} class={nodeTones[state]} data-after-split={i === 0 && side !== sides[0]}>
                  <span>{words.node(id)}</span> <strong>{words.nodeStates[state]}</strong>
                </li>
              )),
            )}
          </ul>
          <div class="buttons">
            {clusterButton(
              'kill-leader',
              nodes.some(({ state }) => state === 'leader'),
            )}
            {clusterButton(
              'start-nodes',
              nodes.some(({ state }) => state === 'down'),
            )}
            {clusterButton('split-minority', nodes.length >= 3)}
            {clusterButton('split-all', nodes.length >= 3)}
            {clusterButton('heal', sides.length > 1)}
          </div>
        </>
      )}
      {action.notice}
      <Notice summary={stale} detail={processes.error.value} />
      <details class="log">
        <summary>{words.log}</summary>
        <pre lang="en">{log.join('\n')}</pre>
      </details>
    </section>
  )
}
