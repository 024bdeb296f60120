import { isOnlyCatchingUp } from '../../../../cluster/wire/catching-up.ts'
import type { KeyspaceStatus } from '../../../../cluster/wire/node-status.ts'
import { messages } from '../language.tsx'
import { Badge } from '../shell/parts.tsx'
import { condition, health, lostSince } from '../state.ts'

/** The keyspaces that are under-replicated or unavailable, each with the progress of its rebuild. */
export function Replicas() {
  const { is_one_sided, keyspaces: all = [], catching_up: lagging = [] } = health.value ?? {}
  const keyspaces = is_one_sided ? [] : all.filter((keyspace) => !isOnlyCatchingUp(keyspace, lagging))
  if (keyspaces.length === 0 || lostSince.value !== undefined || condition.value.level === 'electing')
    return null
  const text = messages.value.replicas
  return (
    <section class="replicas" aria-label={text.title}>
      <h2>{text.title}</h2>
      <ul>
        {keyspaces.map((keyspace) => (
          <li key={keyspace.name}>
            <b>{keyspace.name}</b>
            <Badge tone={keyspace.state === 'unavailable' ? 'bad' : 'warn'}>
              {text.states[keyspace.state]}
            </Badge>
            <span>{text.live(keyspace.replicas, keyspace.configured_replicas)}</span>
            <Remedy {...keyspace} />
          </li>
        ))}
      </ul>
    </section>
  )
}

function Remedy({ name, kind, state, rebuild }: KeyspaceStatus) {
  const text = messages.value.replicas
  if (state === 'unavailable') {
    // Both commands need a leader.
    if (condition.value.leader === undefined) return <span>{text.start}</span>
    const command = kind === 'split' ? `dure keyspace recover ${name}` : 'dure member remove NODE --force'
    return (
      <span>
        {text.start} {text.lastResort} <code>{command}</code>
      </span>
    )
  }
  if (rebuild === null) return <span class="quiet">{text.waiting}</span>
  return (
    <label>
      <progress value={rebuild.done} max={rebuild.total} />
      {text.rebuilding(rebuild.done, rebuild.total, text.units[rebuild.unit])}
    </label>
  )
}
