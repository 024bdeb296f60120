import { text, utf8 } from '../../foundation/bytes.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { errorText } from '../core/error-text.ts'
import { readBySchema } from '../keyspace/read-by-schema.ts'
import type { StandardSchema } from '../keyspace/standard-schema.ts'
import { encodeJson, jsonCodec } from '../keyspace/value-codec.ts'

/** Makes the next version of an event out of a stored one: `'added@1': (old) => ({ ...old, count: 1 })`. */
export type Upcasts = Readonly<Record<string, (stored: Record<string, unknown>) => object>>

/** Where an event has its version, if that is not the first. */
const VERSION = '@version'

type Stored = Record<string, unknown>

/**
 * Events as they are stored, and as the program of today wants them. Each type has a version: one more than it has upcasts. Events of older versions are
 * made new as they are read; nothing that was stored is ever changed.
 */
export class EventVersions<Event> {
  readonly #store: string
  readonly #schema: StandardSchema<Event> | undefined
  readonly #upcasts: Upcasts
  readonly #hasUpcasts: boolean
  readonly #encode: (event: Event) => Uint8Array | Promise<Uint8Array>

  constructor(store: string, schema: StandardSchema<Event> | undefined, upcasts: Upcasts = {}) {
    for (const [name, upcast] of Object.entries(upcasts)) {
      if (!/^.+@[1-9]\d*$/.test(name) || typeof upcast !== 'function') {
        const found = `upcast has ${JSON.stringify(name)}: ${described(upcast)}`
        refuseArgument(found, "give a function for each old version, as 'added@1': (old) => …")
      }
    }
    this.#store = store
    this.#schema = schema
    this.#upcasts = { ...upcasts }
    this.#encode = schema === undefined ? encodeJson : jsonCodec(schema).encode
    this.#hasUpcasts = Object.keys(upcasts).length > 0
  }

  /** What is stored of an event, as JSON. It captures the event before it returns. Throws `invalid` where the schema refuses it. */
  write(event: Event): Uint8Array | Promise<Uint8Array> {
    return this.#hasUpcasts ? this.#writeWithVersion(event) : this.#encode(event)
  }

  async #writeWithVersion(event: Event): Promise<Uint8Array> {
    const encoded = await this.#encode(event)
    const stored = JSON.parse(text(encoded)) as Stored
    const version = this.#newestOf(typeOf(stored))
    return version === 1 ? encoded : utf8(JSON.stringify({ ...stored, [VERSION]: version }))
  }

  /** An event that is about to be appended, as every reader will see it. Throws `invalid` if they could not read it. */
  async readBack(json: string): Promise<Event> {
    try {
      return await this.read(JSON.parse(json))
    } catch (cause) {
      const reason = errorText(cause instanceof DureError ? (cause.cause ?? cause) : cause)
      const message = `asked to append an event to ${this.#store} that cannot be read back: ${reason}`
      throw new DureError('invalid', message, { cause })
    }
  }

  /** An event of any version, as it is today. Throws `unknown-event` for one that this program cannot know. */
  async read(stored: unknown): Promise<Event> {
    const event = this.#upcast(stored)
    if (this.#schema === undefined) return event as Event
    try {
      return await readBySchema(this.#schema, event)
    } catch (error) {
      const reason = errorText(error)
      throw this.#unknown(typeOf(stored), `this program does not know it: ${reason}`, error)
    }
  }

  #upcast(stored: unknown): unknown {
    if (typeof stored !== 'object' || stored === null || Array.isArray(stored)) return stored
    const { [VERSION]: storedVersion = 1, ...rest } = stored as Stored
    let event: Stored = rest
    let version = storedVersion as number
    if (version > this.#newestOf(typeOf(event))) {
      const advice = 'a newer program wrote it. Run that one, or give this one its upcasts'
      throw this.#unknown(typeOf(event), `it has version ${version}, and ${advice}`)
    }
    for (;;) {
      const upcast = this.#upcasts[`${typeOf(event)}@${version}`]
      if (upcast === undefined) return event
      event = upcast(event) as Stored
      version++
    }
  }

  #newestOf(type: string): number {
    let version = 1
    while (this.#upcasts[`${type}@${version}`] !== undefined) version++
    return version
  }

  #unknown(type: string, why: string, cause?: unknown): DureError {
    return new DureError('unknown-event', `${this.#store} holds an event ${JSON.stringify(type)}: ${why}`, {
      cause,
    })
  }
}

const typeOf = (event: unknown): string => String((event as { readonly type?: unknown } | null)?.type ?? '')
