import { decodeTransaction, encodeTransaction } from '../../../src/engines/etcd/wire/key-value-messages.ts'
import { MessageWriter } from '../../../src/engines/etcd/wire/message-writer.ts'
import { equalBytes, prefixEnd, utf8 } from '../../../src/foundation/bytes.ts'
import { FieldReader } from '../../../src/foundation/field-reader.ts'
import type { Target } from '../contender.ts'
import type { Coordinator } from '../coordinator.ts'
import { findEtcdLeader } from './etcd-client.ts'
import { EtcdLeases } from './etcd-leases.ts'
import { GrpcChannel } from './grpc-channel.ts'

/** The default session TTL of etcd's Go client, which renews it three times per TTL. */
const SESSION_TTL_MS = 60_000
const EMPTY = new Uint8Array(0)

/**
 * The mutex of etcd's Go client (`concurrency.NewMutex`), with one session per client. Each contender creates a key
 * under the lock's name with its session's lease, and the oldest key holds the lock. One transaction acquires a free
 * lock. A contender that must wait does so in the server's lock service, which reuses the same key, so the client
 * needs no watch.
 */
export async function connectEtcdLocks(target: Target): Promise<Coordinator> {
  const { node } = await findEtcdLeader(target.addresses)
  const channel = new GrpcChannel(target.addresses[node]!, target.connections)
  const leases = new EtcdLeases(channel)
  const lease = (await leases.grant(SESSION_TTL_MS)) as number
  // A lost lease surfaces as failed lock calls.
  const renewing = setInterval(() => void leases.keepAlive(lease).catch(() => {}), SESSION_TTL_MS / 3)

  async function lock(name: string): Promise<void> {
    const prefix = utf8(`${name}/`)
    const key = utf8(`${name}/${lease.toString(16)}`)
    const owners = { kind: 'range', key: prefix, rangeEnd: prefixEnd(prefix)!, keysOnly: true } as const
    const request = encodeTransaction({
      compares: [{ target: 'mod-revision', key, equals: 0 }],
      success: [{ kind: 'put', key, value: EMPTY, lease }, owners],
      failure: [],
    })
    const { succeeded, responses } = decodeTransaction(await channel.call('/etcdserverpb.KV/Txn', request))
    const [, queue] = responses
    if (!succeeded || queue?.kind !== 'range') throw new Error(`this session has the lock ${name} already`)
    // Such a key is written only once, so its modification revision is also its creation revision.
    const [first] = queue.pairs.toSorted((left, right) => left.modRevision - right.modRevision)
    if (!equalBytes(first!.key, key)) await waitForTurn(name)
    // DeleteRangeRequest { key = 1 }, DeleteRangeResponse { header = 1, deleted = 2 }
    const answer = new FieldReader(
      await channel.call(
        '/etcdserverpb.KV/DeleteRange',
        new MessageWriter(key.length).bytes(1, key).finish(),
      ),
    )
    while (answer.next()) if (answer.field === 2 && answer.number === 1) return
    throw new Error(`the lock ${name} was lost`)
  }

  /** `LockRequest { name = 1, lease = 2 }`. */
  const waitForTurn = (name: string): Promise<unknown> =>
    channel.call('/v3lockpb.Lock/Lock', new MessageWriter(0).number(2, lease).string(1, name).finish())

  return {
    calls: { lock },
    close: async () => {
      clearInterval(renewing)
      channel.close()
    },
  }
}
