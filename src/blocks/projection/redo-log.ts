import { concatBytes, text, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Comparison, KeyRange, KeyValueStore, Operation } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { Version } from '../../ports/key-value/version.ts'
import {
  checkpointKey,
  encodeCheckpoint,
  PROJECTIONS,
  readCheckpoint,
  type StoredCheckpoint,
} from '../core/rows/projection-checkpoints.ts'
import type { Write } from './buffered-view.ts'

/** The size of one row of the log, and of one commit of writes. Every engine accepts it. */
const PART_BYTES = 512 << 10

interface RedoCheckpoint extends StoredCheckpoint {
  /** Set while the writes of the next event are being applied: the rows of the log, and the checkpoint after it. */
  readonly redo?: { readonly parts: number; readonly next: StoredCheckpoint }
}

/**
 * Applies the writes of an event that exceed one commit. They are stored first, so that any process can complete them
 * without running the handler on half-changed rows. Every commit compares and rewrites the checkpoint, which fences off
 * late commits. A method returns false if the checkpoint has changed.
 */
export class RedoLog {
  readonly #store: KeyValueStore
  readonly #key: Uint8Array
  readonly #prefix: string
  #token: Version | undefined

  constructor(store: KeyValueStore, name: string, version: number) {
    this.#store = store
    this.#key = checkpointKey(name, version)
    // The `+` keeps the rows from the users of topics, who may read checkpoints.
    this.#prefix = `${PROJECTIONS}+${name}\0redo\0${version}\0`
  }

  get range(): KeyRange {
    return prefixRange(utf8(this.#prefix))
  }

  async apply(
    writes: readonly Write[],
    {
      token,
      next,
      holding,
    }: { readonly token: Version; readonly next: StoredCheckpoint; readonly holding: readonly Comparison[] },
  ): Promise<boolean> {
    const current = await this.#read()
    if (current === undefined || this.#token !== token) return false
    const bytes = utf8(JSON.stringify(writes))
    const parts = Math.ceil(bytes.length / PART_BYTES)
    for (let part = 0; part < parts; part++) {
      const value = bytes.subarray(part * PART_BYTES, (part + 1) * PART_BYTES)
      const checkpoint = part === parts - 1 ? { ...current, redo: { parts, next } } : current
      if (!(await this.#commit([{ kind: 'put', key: this.#partKey(part), value }], checkpoint, holding)))
        return false
    }
    return this.#write(writes, { ...current, redo: { parts, next } })
  }

  /** Completes the writes of an event that a failure has interrupted, if there is one. */
  async recover(): Promise<boolean> {
    const current = await this.#read()
    if (current?.redo === undefined) return true
    const parts: Uint8Array[] = []
    for (let part = 0; part < current.redo.parts; part++) {
      const { value } = await this.#store.get(this.#partKey(part))
      if (value !== undefined) parts.push(value)
    }
    // Another process may have completed the event, and replaced the parts.
    if ((await this.#store.get(this.#key)).version !== this.#token) return false
    if (parts.length < current.redo.parts)
      throw new DureError(
        'corrupt',
        'the changes of a large event are missing: raise the version of the projection',
      )
    return this.#write(JSON.parse(text(concatBytes(parts))), { ...current, redo: current.redo })
  }

  async #write(
    writes: readonly Write[],
    current: RedoCheckpoint & Required<Pick<RedoCheckpoint, 'redo'>>,
  ): Promise<boolean> {
    let operations: Operation[] = []
    let sizeBytes = 0
    for (const [name, json] of writes) {
      const [key, value] = [utf8(name), json === null ? undefined : utf8(json)]
      const rowBytes = key.length + (value?.length ?? 0)
      if (operations.length === limits.commitOperationsMax - 1 || sizeBytes + rowBytes > PART_BYTES) {
        if (!(await this.#commit(operations, current))) return false
        operations = []
        sizeBytes = 0
      }
      operations.push(value === undefined ? { kind: 'delete', key } : { kind: 'put', key, value })
      sizeBytes += rowBytes
    }
    if (!(await this.#commit(operations, current))) return false
    // Parts beyond one commit stay until the next large event, or the removal of the version.
    const deletions: Operation[] = []
    for await (const { key } of this.#store.range(this.range, { limit: limits.commitOperationsMax - 1 }))
      deletions.push({ kind: 'delete', key })
    return this.#commit(deletions, current.redo.next)
  }

  async #read(): Promise<RedoCheckpoint | undefined> {
    const { value, version } = await this.#store.get(this.#key)
    this.#token = version
    return value && readCheckpoint(this.#key, value)
  }

  async #commit(
    operations: readonly Operation[],
    checkpoint: RedoCheckpoint,
    holding: readonly Comparison[] = [],
  ): Promise<boolean> {
    const key = this.#key
    const result = await this.#store.commit({
      comparisons: [{ key, version: this.#token! }, ...holding],
      operations: [...operations, { kind: 'put', key, value: encodeCheckpoint(checkpoint) }],
    })
    if (result.committed) this.#token = result.version
    return result.committed
  }

  #partKey(part: number): Uint8Array {
    return utf8(`${this.#prefix}${part}`)
  }
}
