import { text, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { errorText } from '../core/error-text.ts'
import { readBySchema } from '../keyspace/read-by-schema.ts'
import type { StandardSchema } from '../keyspace/standard-schema.ts'
import { encodeJson, jsonCodec } from '../keyspace/value-codec.ts'
import { VERSION } from '../topic/event-store-topic.ts'

/** Functions that convert a stored event to its next version: `'added@1': (old) => ({ ...old, count: 1 })`. */
export type Upcasts = Readonly<Record<string, (stored: Record<string, unknown>) => object>>

const RENAME_ADVICE = `set '${VERSION}' in the result of an upcast that changes the type`

type Stored = Record<string, unknown>

/**
 * Converts events between their stored form and the current version. The current version of an event type is the number
 * of its upcasts plus one. Older events are upcast when they are read; stored events are never modified.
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
        refuseArgument(found, "pass a function for each old version, such as 'added@1': (old) => …")
      }
    }
    this.#store = store
    this.#schema = schema
    this.#upcasts = { ...upcasts }
    this.#encode = schema === undefined ? encodeJson : jsonCodec(schema).encode
    this.#hasUpcasts = Object.keys(upcasts).length > 0
  }

  /**
   * Encodes an event as JSON. The caller may mutate the event as soon as this returns. Throws `invalid` if it fails
   * validation.
   */
  write(event: Event): Uint8Array | Promise<Uint8Array> {
    return this.#hasUpcasts ? this.#writeWithVersion(event) : this.#encode(event)
  }

  async #writeWithVersion(event: Event): Promise<Uint8Array> {
    const encoded = await this.#encode(event)
    const stored = JSON.parse(text(encoded)) as Stored
    const version = this.#currentVersionOf(typeOf(stored))
    return version === 1 ? encoded : utf8(JSON.stringify({ ...stored, [VERSION]: version }))
  }

  /**
   * Decodes an event that is about to be appended, as readers will see it. Throws `invalid` if they could not read it.
   */
  async readBack(json: string): Promise<Event> {
    try {
      return await this.read(JSON.parse(json))
    } catch (cause) {
      const reason = errorText(cause instanceof DureError ? (cause.cause ?? cause) : cause)
      const message = `cannot append an event to ${this.#store} that cannot be read back: ${reason}`
      throw new DureError('invalid', message, { cause })
    }
  }

  /** Upcasts and validates a stored event. Throws `unknown-event` if its version is too new or it fails validation. */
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
    if (version > this.#currentVersionOf(typeOf(event))) {
      const advice = 'a newer program wrote it. Run that one, or add the missing upcasts to this one'
      throw this.#unknown(typeOf(event), `it has version ${version}, and ${advice}`)
    }
    const applied: string[] = []
    for (;;) {
      const type = typeOf(event)
      const name = `${type}@${version}`
      const upcast = this.#upcasts[name]
      if (upcast === undefined) return event
      if (applied.includes(name))
        throw this.#unknown(type, `the upcasts ${applied.join(', ')} form a cycle: ${RENAME_ADVICE}`)
      applied.push(name)
      event = upcast(event) as Stored
      version++
      if (typeOf(event) === type) continue
      if (typeof event?.[VERSION] === 'number') {
        const { [VERSION]: stated, ...renamed } = event
        event = renamed
        version = stated as number
      } else if (this.#currentVersionOf(typeOf(event)) > 1) {
        // The upcasts of the new type may date from before the rename, or from after it.
        const found = `the upcast ${name} returns an event ${JSON.stringify(typeOf(event))}, which has several versions`
        throw this.#unknown(type, `${found}: ${RENAME_ADVICE}`)
      }
    }
  }

  #currentVersionOf(type: string): number {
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
