import { createHash } from 'node:crypto'
import { bytesCodec, type Dure, type Keyspace } from '../../src/entries/index.ts' // 'dure' in a project of your own
import { NotFound } from '../serve/not-found.ts'

const KEYSPACE = 'checkpoints'
/** Long enough for a new primary to take over. */
const CALL = { timeoutMs: 30_000 }

const hashOf = (chunk: Uint8Array): string => createHash('sha256').update(chunk).digest('hex')
const keyOf = (name: string, rest: string): string => `${encodeURIComponent(name)}/${rest}`

/** Stores large blobs in chunks. Two nodes have each chunk before the next is sent; the third replica is asynchronous. */
export class Checkpoints {
  readonly #bytes: Keyspace<Uint8Array>
  /** The hashes of a checkpoint's chunks, in order. */
  readonly #manifests: Keyspace<string[]>

  private constructor(dure: Dure) {
    this.#bytes = dure.keyspace(KEYSPACE, { codec: bytesCodec })
    this.#manifests = dure.keyspace(KEYSPACE)
  }

  static async open(dure: Dure): Promise<Checkpoints> {
    await dure.createKeyspace(KEYSPACE, { copy: 'primary', acknowledge: 2 })
    return new Checkpoints(dure)
  }

  /**
   * Takes chunks of up to 1 MiB, such as those of `createReadStream`. After a crash, call it again: stored chunks are
   * skipped.
   */
  async save(
    name: string,
    chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  ): Promise<{ sent: number; skipped: number }> {
    const hashes: string[] = []
    let sent = 0
    for await (const chunk of chunks) {
      const hash = hashOf(chunk)
      hashes.push(hash)
      // An empty marker row records that the chunk exists, so checking for it does not fetch its data.
      const receipt = keyOf(name, `receipt/${hash}`)
      if ((await this.#bytes.get(receipt, CALL)).exists) continue
      const operations = [
        { kind: 'put', key: keyOf(name, `chunk/${hash}`), value: chunk },
        { kind: 'put', key: receipt, value: new Uint8Array() },
      ] as const
      await this.#bytes.commit({ operations }, CALL)
      sent++
    }
    // This write makes the checkpoint visible, so readers never see a partial one.
    await this.#manifests.put(keyOf(name, 'manifest'), hashes, CALL)
    return { sent, skipped: hashes.length - sent }
  }

  async load(name: string): Promise<AsyncIterable<Uint8Array>> {
    const manifest = await this.#manifests.get(keyOf(name, 'manifest'), CALL)
    if (!manifest.exists) throw new NotFound(`there is no complete checkpoint ${name}`)
    return this.#chunks(name, manifest.value)
  }

  async *#chunks(name: string, hashes: readonly string[]): AsyncIterable<Uint8Array> {
    for (const hash of hashes) {
      const { value } = await this.#bytes.get(keyOf(name, `chunk/${hash}`), CALL)
      if (value === undefined || hashOf(value) !== hash)
        throw new Error(`chunk ${hash} of ${name} is missing or was changed`)
      yield value
    }
  }
}
