import { expect } from 'vitest'
import { encodeInternalCommit } from '../../../../cluster/wire/command/internal-commit.ts'
import type { Request, Response } from '../../../../cluster/wire/envelope/envelope.ts'
import type { Caller } from '../../../../foundation/caller.ts'
import type { GroupId, NodeId } from '../../../../foundation/ids.ts'
import type { ScenarioCluster } from './scenario-cluster.ts'

const TIMEOUT_MS = 5_000

/** Writes through one node, and expects an acknowledgement. An undefined `value` deletes the key. */
export function write(
  cluster: ScenarioCluster,
  node: NodeId,
  key: Uint8Array,
  value: Uint8Array | undefined,
): void {
  expect(ask(cluster, node, writing(key, value))).toMatchObject({ result: { kind: 'committed' } })
}

/**
 * Builds a request that puts `key`, or deletes it if `value` is undefined. It belongs to no client session, so retries
 * are not deduplicated.
 */
export function writing(
  key: Uint8Array,
  value: Uint8Array | undefined,
): Extract<Request, { kind: 'command' }> {
  const command = encodeInternalCommit({
    comparisons: [],
    operations: [value === undefined ? { kind: 'delete', key } : { kind: 'put', key, value }],
  })
  return { kind: 'command', command }
}

/** Sends one request to one node, and returns its response. */
export function ask(
  cluster: ScenarioCluster,
  node: NodeId,
  request: Request,
  caller?: Caller,
  group?: GroupId,
): Response {
  let answer: Response | undefined
  cluster.node(node).request(
    request,
    TIMEOUT_MS,
    (response) => {
      answer = response
    },
    caller,
    group,
  )
  cluster.until('an answer', () => answer !== undefined)
  return answer!
}
