import { replicaId, STALLED_SECONDS, SYSTEM_KEYSPACE } from '../../../../cluster/wire/catching-up.ts'
import type { LaggingReplica } from '../../../../cluster/wire/node-status.ts'
import { formatBytes } from '../../view/format-bytes.ts'
import { catchUpMessages } from '../../view/messages/catch-up-messages.ts'
import { localized } from '../language.tsx'
import { Badge } from '../shell/parts.tsx'
import { health, lostSince } from '../state.ts'

const catchUpText = localized(catchUpMessages)

/** The replicas that are catching up, each with how far it is behind. */
export function CatchingUp() {
  const lagging = health.value?.catching_up ?? []
  if (lagging.length === 0 || lostSince.value !== undefined) return null
  const { title } = catchUpText.value
  return (
    <section class="replicas catching-up" aria-label={title}>
      <h2>{title}</h2>
      <ul>
        {lagging.map((replica) => (
          <Replica key={replicaId(replica)} {...replica} />
        ))}
      </ul>
    </section>
  )
}

function Replica({
  node,
  keyspace,
  behind,
  unit,
  partitions,
  snapshot_bytes,
  stalled_seconds,
}: LaggingReplica) {
  const text = catchUpText.value
  const isStalled = stalled_seconds >= STALLED_SECONDS
  return (
    <li>
      <b>{text.node(node)}</b>
      <span>
        {keyspace === SYSTEM_KEYSPACE ? text.mainLog : keyspace}
        {partitions && <span class="quiet"> · {text.partitions(partitions.length)}</span>}
      </span>
      <Badge tone={isStalled ? 'bad' : 'warn'}>{isStalled ? text.stalled : text.state}</Badge>
      {behind === null ? (
        <span class="quiet">{text.unknown}</span>
      ) : (
        <span class="amount">{text.behind(behind, unit)}</span>
      )}
      {isStalled && <span>{text.noProgress(stalled_seconds)}</span>}
      {!isStalled && snapshot_bytes !== undefined && (
        <span class="quiet">{text.snapshot(formatBytes(snapshot_bytes))}</span>
      )}
    </li>
  )
}
