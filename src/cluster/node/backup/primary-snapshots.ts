import { groupId, type NodeId, nodeId } from '../../../foundation/ids.ts'
import type { PrimaryPlacement } from '../../../ports/cluster/primary-settings.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { OpenCallback } from '../options/node-options.ts'
import type { SnapshotRequest, SnapshotSource } from './backups.ts'
import { nodesString } from './missing-data.ts'

const RETRY_MS = 100
/**
 * With `allowIncomplete`, the fraction of the timeout that is spent on getting a snapshot that the primary confirms to
 * be up to date. The rest is left for falling back to a possibly stale snapshot of any replica.
 */
const CONFIRMED_SHARE = 0.7

export interface PrimarySnapshotDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly placementOf: (keyspace: string) => PrimaryPlacement | undefined
  readonly openOn: (node: NodeId, asked: SnapshotRequest, done: OpenCallback<SnapshotSource>) => void
}

/**
 * Receives the snapshot of a primary-replica keyspace, and a reason if data is missing. Both are set if the only
 * available snapshot might be stale.
 */
type Opened = (source: SnapshotSource | undefined, reason: string | undefined) => void

/**
 * Opens a snapshot of a primary-replica keyspace on any replica that can provide one. The snapshot includes every write
 * acknowledged before this call.
 */
export function openPrimarySnapshot(
  dependencies: PrimarySnapshotDependencies,
  keyspace: string,
  { deadlineMs, allowIncomplete }: { readonly deadlineMs: number; readonly allowIncomplete: boolean },
  done: Opened,
): void {
  const { runtime } = dependencies
  const nowMs = (): number => runtime.clock.monotonicMs()
  const confirmByMs = allowIncomplete ? nowMs() + (deadlineMs - nowMs()) * CONFIRMED_SHARE : deadlineMs
  const attempt = (): void =>
    openOnAny(
      dependencies,
      keyspace,
      { timeoutMs: confirmByMs - nowMs(), isConfirmed: true },
      (source, reason) => {
        if (source !== undefined) return done(source, undefined)
        if (nowMs() + 2 * RETRY_MS < confirmByMs) return void runtime.timer(RETRY_MS, attempt)
        if (!allowIncomplete) return done(undefined, reason)
        openOnAny(
          dependencies,
          keyspace,
          { timeoutMs: deadlineMs - nowMs(), isConfirmed: false },
          (stale) => {
            const included =
              stale === undefined
                ? 'none of its keys are included'
                : `the replica of node ${stale.header.nodeId} is included, and may be behind`
            done(stale, `${reason}; ${included}`)
          },
        )
      },
    )
  attempt()
}

function openOnAny(
  { self, placementOf, openOn }: PrimarySnapshotDependencies,
  keyspace: string,
  { timeoutMs, isConfirmed }: Omit<SnapshotRequest, 'group'>,
  done: Opened,
): void {
  const placement = placementOf(keyspace)
  if (placement === undefined) return done(undefined, 'it has no replicas')
  const rank = (node: number): number => (node === self ? 0 : node === placement.primary ? 1 : 2)
  const nodes = placement.inStep.toSorted((a, b) => rank(a) - rank(b)).map(nodeId)
  const asked = {
    group: groupId(placement.group),
    timeoutMs: Math.max(1, timeoutMs / nodes.length),
    isConfirmed,
  }
  const tryFrom = (at: number): void => {
    const node = nodes[at]
    if (node === undefined)
      return done(undefined, `no primary confirmed a snapshot of its replicas on ${nodesString(nodes)}`)
    openOn(node, asked, (_, source) => {
      // An up-to-date snapshot must come from the current epoch. A replica that is still in an earlier epoch may have
      // applied writes that the current primary never had, and lack others.
      if (source !== undefined && (!isConfirmed || source.header.term >= placement.epoch))
        return done(source, undefined)
      source?.close()
      tryFrom(at + 1)
    })
  }
  tryFrom(0)
}
