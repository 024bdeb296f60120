import { text, utf8 } from '../../../foundation/bytes.ts'
import type { CallOptions, KeyValueStore, ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import { BackgroundTask } from '../../core/background-task.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { errorText } from '../../core/error-text.ts'
import { logOf } from '../../core/monitor.ts'
import type { StandardSchema } from '../../keyspace/standard-schema.ts'

/** A JSON Schema in draft 07, on which AsyncAPI's schema format is based. */
export type JsonSchema = Readonly<Record<string, unknown>>

/** The subset of the Standard JSON Schema interface that is used here. Zod and other libraries implement it. */
interface Converter {
  readonly input: (options: object) => JsonSchema
  readonly output: (options: object) => JsonSchema
}

/**
 * The key of the row that stores a topic's schema. It is under the `+published` prefix because the topic's publishers
 * already have write access there.
 */
const schemaKey = (topic: string): Uint8Array => utf8(`+published\0${topic}`)

export async function storedSchema(
  store: KeyValueStore,
  topic: string,
  options?: ReadOptions,
): Promise<JsonSchema | undefined> {
  const { value } = await store.get(schemaKey(topic), options)
  if (value === undefined) return undefined
  try {
    const schema: unknown = JSON.parse(text(value))
    if (typeof schema === 'object' && schema !== null && !Array.isArray(schema)) return schema as JsonSchema
  } catch {
    // Do not throw for a malformed schema. The placeholder below reports it in the AsyncAPI document, and the other
    // topics are still described.
  }
  return {
    description: 'The stored schema is malformed. It is replaced when a publisher with a schema starts.',
  }
}

interface Registration {
  schema: StandardSchema<unknown>
  /** The JSON of the latest schema. */
  value: string | undefined
  isWriting: boolean
}

/** The schemas that this process has stored, by store and topic. */
const registrationsByStore = new WeakMap<KeyValueStore, Map<string, Registration>>()

/** Stores the schema of a topic's events for `dure topic asyncapi`. It runs in the background, once per process. */
export function registerSchema(context: BlockContext, topic: string, schema: StandardSchema<unknown>): void {
  const all = registrationsByStore.get(context.store) ?? new Map<string, Registration>()
  if (all.get(topic)?.schema === schema) return
  const registration = all.get(topic) ?? { schema, value: undefined, isWriting: false }
  registrationsByStore.set(context.store, all.set(topic, registration))
  registration.schema = schema
  const value = jsonSchemaOf(context, topic, schema)
  if (value === undefined || value === registration.value) return
  registration.value = value
  if (!registration.isWriting) void write(context, topic, registration)
}

/** Deletes the stored schema. This process stores it again when it next publishes. */
export async function deleteSchema(store: KeyValueStore, topic: string, options: CallOptions): Promise<void> {
  await store.delete(schemaKey(topic), options)
  registrationsByStore.get(store)?.delete(topic)
}

async function write(context: BlockContext, topic: string, registration: Registration): Promise<void> {
  const { store } = context
  const task = new BackgroundTask(context, { where: `topic ${topic}`, action: 'store its schema' })
  registration.isWriting = true
  try {
    for (let written: string | undefined; written !== registration.value;) {
      const value = registration.value!
      await task.retry(undefined, async () => {
        const found = await store.get(schemaKey(topic))
        if (found.value === undefined || text(found.value) !== value)
          await store.put(schemaKey(topic), utf8(value))
      })
      written = value
    }
  } catch (error) {
    task.failed(error)
  } finally {
    registration.isWriting = false
  }
}

/**
 * Converts a Standard Schema to JSON Schema. Returns undefined if its library has no converter, or the conversion
 * fails.
 */
function jsonSchemaOf(
  context: BlockContext,
  topic: string,
  schema: StandardSchema<unknown>,
): string | undefined {
  const { jsonSchema } = schema['~standard'] as { readonly jsonSchema?: Converter }
  if (jsonSchema === undefined) return undefined
  // Prefer the schema's output type, because stored events have already passed through the schema. Fall back to its
  // input type, which is the only one that can be converted if the schema has a transformation.
  for (const side of ['output', 'input'] as const) {
    try {
      const { $schema, ...json } = jsonSchema[side]({
        target: 'draft-07',
        // A Zod option: types that JSON Schema cannot represent, such as Date, accept any value.
        libraryOptions: { unrepresentable: 'any' },
      })
      return JSON.stringify(json)
    } catch (err) {
      // The schema's output type could not be converted, so try its input type.
      if (side === 'output') continue
      const where = `topic ${topic}`
      logOf(context).warnOnce(
        { event: 'schema-not-described', where, err },
        `${where}: its schema cannot be converted to JSON Schema, so AsyncAPI documents omit it: ${errorText(err)}`,
      )
    }
  }
  return undefined
}
