import { type Dure, open } from '../../../src/entries/index.ts'
import { concatBytes, utf8 } from '../../../src/foundation/bytes.ts'

/** With thousands of calls in flight, a slow call should lower the rate instead of failing. */
const PUT_TIMEOUT_MS = 30_000

/** Writes and reads the keys of one keyspace, through the client that routes calls to partitions. */
export class KeyspaceClient {
  readonly #dure: Dure
  readonly #prefix: Uint8Array

  constructor(dure: Dure, keyspace: string) {
    this.#dure = dure
    this.#prefix = utf8(`${keyspace}\0`)
  }

  static async connect(addresses: readonly string[], keyspace: string): Promise<KeyspaceClient> {
    return new KeyspaceClient(await open({ connect: addresses }), keyspace)
  }

  put(key: Uint8Array, value: Uint8Array): Promise<unknown> {
    return this.#dure.store.put(concatBytes([this.#prefix, key]), value, { timeoutMs: PUT_TIMEOUT_MS })
  }

  async get(key: Uint8Array): Promise<boolean> {
    return (await this.#dure.store.get(concatBytes([this.#prefix, key]))).exists
  }
}
