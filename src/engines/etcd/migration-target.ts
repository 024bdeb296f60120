import { DureError } from '../../foundation/errors.ts'
import { countSessions } from '../../ports/key-value/count-sessions.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { formatError, type MigrationTarget, STORE_FORMAT } from '../../ports/key-value/store-format.ts'
import { Calls } from '../core/call.ts'
import { Connections } from './connection/connections.ts'
import { decodeFormat, encodeFormat } from './connection/format.ts'
import { EtcdStore } from './etcd-store.ts'
import { Keys } from './keys.ts'
import type { EtcdOptions } from './options.ts'
import { Rpc } from './rpc.ts'
import {
  decodeRange,
  decodeTransaction,
  encodeRange,
  encodeTransaction,
  type KeyValue,
} from './wire/key-value-messages.ts'

/** Opens a store in etcd for `dure migrate`. */
export function openEtcdTarget(options: EtcdOptions): MigrationTarget {
  const keys = new Keys(options.keyPrefix ?? '')
  // Without the keys, connecting does not set up a store under a mistyped prefix.
  const rpc = new Rpc(new Connections(options, undefined))
  const calls = new Calls('no etcd member responded')
  const store = new EtcdStore(options, { isMigration: true })
  const request = (method: string, message: Buffer, call: CallOptions) =>
    calls.run(call, (running) => rpc.request(running, `/etcdserverpb.KV/${method}`, message))
  const read = async (key: Uint8Array, call: CallOptions): Promise<KeyValue | undefined> =>
    decodeRange(await request('Range', encodeRange({ key }), call)).pairs[0]

  async function writeFormat(isMigrating: boolean, call: CallOptions): Promise<void> {
    const key = keys.format
    for (;;) {
      const pair = await read(key, call)
      const found = decodeFormat(pair)
      if (found.format > STORE_FORMAT) throw formatError('the store in etcd', found)
      if (found.format === STORE_FORMAT && found.isMigrating === isMigrating) return
      const message = encodeTransaction({
        compares: [{ target: 'mod-revision', key, equals: pair?.modRevision ?? 0 }],
        success: [{ kind: 'put', key, value: encodeFormat(isMigrating), lease: 0 }],
        failure: [],
      })
      if (decodeTransaction(await request('Txn', message, call)).succeeded) return
    }
  }

  return {
    async readFormat(call) {
      const pair = await read(keys.format, call)
      if (pair !== undefined || (await read(keys.history, call)) !== undefined) return decodeFormat(pair)
      // A store needs no setup, so the likeliest reason is that the real one stays unmigrated under another prefix.
      throw new DureError(
        'invalid',
        `etcd has no store of Dure under the key prefix ${JSON.stringify(options.keyPrefix ?? '')}: ` +
          'pass the keyPrefix of your program as --key-prefix. A new store needs no migration',
      )
    },
    countSessions: (call) => countSessions(store, call),
    beginMigration: (call) => writeFormat(true, call).then(() => store),
    finishMigration: (call) => writeFormat(false, call),
    async [Symbol.asyncDispose]() {
      rpc.connections.close()
      await store.close()
    },
  }
}
