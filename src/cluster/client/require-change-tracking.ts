import { DureError } from '../../foundation/errors.ts'
import { keyspaceTrackedBy } from '../../ports/key-value/change-marks.ts'
import type { CallOptions, Transaction } from '../../ports/key-value/key-value-store.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { CHANGE_TRACKING_VERSION } from '../wire/protocol-version.ts'
import type { ClusterProtocol } from './cluster-protocol.ts'

/** How long to wait for a new or freshly upgraded cluster to raise its protocol version. */
const WAIT_MS_MAX = 3_000
const POLL_MS = 50

/** Whether the transaction writes the index definitions of a keyspace. */
export const writesDefinitions = ({ operations }: Transaction): boolean =>
  operations.some(({ kind, key }) => kind === 'put' && keyspaceTrackedBy(key) !== undefined)

/**
 * Throws `unsupported` unless the cluster supports change tracking, which records writes that bypass the secondary
 * indexes. Call this before writing index definitions. An older node would store the definitions but track nothing, so
 * the indexes could silently become inconsistent.
 */
export async function requireChangeTracking(
  runtime: Runtime,
  protocol: ClusterProtocol,
  options: CallOptions,
): Promise<void> {
  const untilMs = runtime.clock.monotonicMs() + Math.min(WAIT_MS_MAX, options.timeoutMs ?? WAIT_MS_MAX)
  while (!(await protocol.reachesNow(CHANGE_TRACKING_VERSION, options))) {
    if (runtime.clock.monotonicMs() >= untilMs) {
      throw new DureError(
        'unsupported',
        `indexes need protocol version ${CHANGE_TRACKING_VERSION}, and the cluster uses an older one: update the members that run an older version of Dure, and start any that are down`,
      )
    }
    await new Promise<void>((resolve) => runtime.timer(POLL_MS, resolve))
  }
}
