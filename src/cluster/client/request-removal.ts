import { DureError } from '../../foundation/errors.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import type { KeyspaceRemovalRequest, KeyspaceRemovalStatus } from '../../ports/key-value/keyspace-removal.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { KEYSPACE_REMOVAL_VERSION } from '../wire/protocol-version.ts'
import type { Client } from './client.ts'
import type { GroupStore } from './group-store.ts'

const TIMEOUT_MS = 5_000
/** How long to wait for a new cluster to raise its protocol version. */
const UPGRADE_MS_MAX = 2_000
const POLL_MS = 100

/**
 * Sends a request to clear or delete a keyspace. Throws `unsupported` unless every cluster member supports such
 * requests.
 */
export async function requestRemoval(
  runtime: Runtime,
  client: Client,
  first: GroupStore,
  request: KeyspaceRemovalRequest,
  options: CallOptions,
): Promise<KeyspaceRemovalStatus> {
  for (
    let waitedMs = 0;
    !(await first.usesProtocol(KEYSPACE_REMOVAL_VERSION, options));
    waitedMs += POLL_MS
  ) {
    if (waitedMs >= UPGRADE_MS_MAX) {
      throw new DureError(
        'unsupported',
        `the cluster cannot remove the keyspace ${request.keyspace} until all its members have been up together with this version of Dure: upgrade or start them. Nothing was changed`,
      )
    }
    await new Promise<void>((resolve) => runtime.timer(POLL_MS, resolve))
  }
  return new Promise((resolve, reject) =>
    client.removeKeyspace(request, options.timeoutMs ?? TIMEOUT_MS, (error, status) =>
      error === undefined ? resolve(status!) : reject(error),
    ),
  )
}
