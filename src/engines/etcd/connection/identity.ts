import { randomBytes } from 'node:crypto'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { checksum } from '../../../foundation/checksum.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { Keys } from '../keys.ts'
import {
  decodeRange,
  decodeTransaction,
  encodeRange,
  encodeTransaction,
  type RangeResponse,
} from '../wire/key-value-messages.ts'
import { encodeFormat, type FormatGate } from './format.ts'
import { type CallResult, grpc } from './grpc-status.ts'

/**
 * Identifies an etcd cluster and its data. The cluster id alone is not enough, because a cluster that is wiped and
 * recreated can have the same id.
 */
export interface Identity {
  readonly clusterId: string
  /**
   * The id of the cluster's data. The first client to connect stores it in etcd, so the id changes if the data is
   * wiped. Empty if the etcd user lacks permission to write it.
   */
  readonly history: string
}

/**
 * Hashes a cluster's identity to a number. Watch cursors include it, so that a cursor from another cluster, or from
 * before a wipe, is rejected.
 */
export const historyNumber = ({ clusterId, history }: Identity): number =>
  checksum(utf8(`${clusterId}/${history}`))

/** Sends one request to the member that is being verified. */
export type SendRequest = (path: string, message: Buffer) => Promise<CallResult>

const RANGE = '/etcdserverpb.KV/Range'
const TRANSACTION = '/etcdserverpb.KV/Txn'

/**
 * Reads the identity of the cluster that a member belongs to: the cluster id, and the history key, which identifies the
 * data. `known` holds the identity and the highest revision that this store has seen.
 *
 * - The history key is read from the member's own replica, which needs no quorum.
 * - If it is missing, the member may be lagging, so it is read through the leader, and written if still absent.
 * - A revision below one seen earlier means that writes were lost, unless the member is only lagging. The leader is
 *   asked to find out.
 */
export async function readIdentity(
  send: SendRequest,
  keys: Keys,
  known: { readonly identity: Identity; readonly revision: number } | undefined,
): Promise<Identity> {
  let answer = await readHistory(send, keys, true)
  const lags = (response: RangeResponse): boolean =>
    response.pairs.length === 0 || (known !== undefined && response.header.revision < known.revision)
  if (lags(answer)) answer = await readHistory(send, keys, false)
  let history = answer.pairs.length === 0 ? undefined : text(answer.pairs[0]!.value)
  const { clusterId, revision } = answer.header
  if (known === undefined) return { clusterId, history: history ?? (await writeHistory(send, keys)) }

  history ??= ''
  if (clusterId !== known.identity.clusterId || history !== known.identity.history) {
    throw new DureError(
      'wrong-cluster',
      `this store belongs to the cluster ${describe(known.identity)}, and this member to ${describe({ clusterId, history })}: ` +
        'it was reinitialized, or is part of another cluster; open a new store to use its current data',
    )
  }
  if (revision < known.revision) {
    throw new RolledBack(
      'wrong-cluster',
      `etcd is at revision ${revision} and was at ${known.revision} before: it was rolled back to an older state; ` +
        'open a new store to use its current data',
    )
  }
  return known.identity
}

async function readHistory(send: SendRequest, keys: Keys, serializable: boolean): Promise<RangeResponse> {
  return decodeRange(succeeded(await send(RANGE, encodeRange({ key: keys.history, serializable }))).body)
}

/** Throws unless the gate admits the store's format. A lagging member's copy of it is not enough for a refusal. */
export async function requireFormat(send: SendRequest, keys: Keys, gate: FormatGate): Promise<void> {
  const check = async (serializable: boolean): Promise<DureError | undefined> => {
    const response = await send(RANGE, encodeRange({ key: keys.format, serializable }))
    return gate.check(decodeRange(succeeded(response).body).pairs[0])
  }
  const refusal = (await check(true)) && (await check(false))
  if (refusal !== undefined) throw refusal
}

/** Sets up a new store. */
async function writeHistory(send: SendRequest, keys: Keys): Promise<string> {
  const history = randomBytes(8).toString('hex')
  const ended = await send(
    TRANSACTION,
    encodeTransaction({
      compares: [{ target: 'mod-revision', key: keys.history, equals: 0 }],
      success: [
        { kind: 'put', key: keys.history, value: utf8(history), lease: 0 },
        { kind: 'put', key: keys.format, value: encodeFormat(false), lease: 0 },
      ],
      failure: [{ kind: 'range', key: keys.history }],
    }),
  )
  if (ended.status === grpc.permissionDenied) return ''
  const answer = decodeTransaction(succeeded(ended).body)
  const [response] = answer.responses
  return !answer.succeeded && response?.kind === 'range' ? text(response.pairs[0]!.value) : history
}

const describe = ({ clusterId, history }: Identity): string => `${clusterId} (history "${history}")`

/** The cluster has lost writes that this store has seen. */
export class RolledBack extends DureError {}

/** The member responded with an error. */
export class RequestFailed extends Error {
  readonly ended: CallResult

  constructor(ended: CallResult) {
    super(ended.message)
    this.ended = ended
  }
}

function succeeded(ended: CallResult): CallResult {
  if (ended.status !== grpc.ok) throw new RequestFailed(ended)
  return ended
}
