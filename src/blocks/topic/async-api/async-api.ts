import { checkOptions, FILTER } from '../../../foundation/check-names.ts'
import { described } from '../../../foundation/text/described.ts'
import type { EventLog } from '../../../ports/event-log/event-log.ts'
import type { KeyValueStore, ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { readNames } from '../../../ports/key-value/names.ts'
import { listNames } from '../../core/rows/list-names.ts'
import { topicNames } from '../inspect.ts'
import { type JsonSchema, storedSchema } from './event-schema.ts'

export interface AsyncApiOptions {
  /** The title of the document (default `Events`). */
  readonly title?: string
  /** The version of the document (default `1.0.0`). */
  readonly version?: string
  /** The topics to describe (default: all). */
  readonly topics?: readonly string[]
}

/** An AsyncAPI 3 document. */
export interface AsyncApiDocument {
  readonly asyncapi: '3.0.0'
  readonly info: { readonly title: string; readonly version: string }
  readonly defaultContentType: 'application/json'
  readonly channels: Readonly<Record<string, JsonSchema>>
  readonly operations: Readonly<Record<string, JsonSchema>>
  readonly components: { readonly messages: Readonly<Record<string, JsonSchema>> }
}

interface TopicDescription {
  readonly name: string
  readonly schema: JsonSchema | undefined
  readonly groups: readonly string[]
}

/** Describes the topics, the schemas of their events and their consumer groups as an AsyncAPI document. */
export async function asyncApi(
  { store, log }: { readonly store: KeyValueStore; readonly log: EventLog },
  options: AsyncApiOptions = {},
  readOptions?: ReadOptions,
): Promise<AsyncApiDocument> {
  checkOptions('dure.asyncApi', options, {
    title: 'string',
    version: 'string',
    topics: { type: 'object', advice: FILTER },
  })
  checkOptions('dure.asyncApi', readOptions, readNames)
  const { title = 'Events', version = '1.0.0', topics } = options
  const known = await topicNames(store, readOptions)
  const missing = topics?.find((name) => !known.includes(name))
  if (missing !== undefined)
    refuseArgument(
      `there is no topic called ${described(missing)}`,
      known.length === 0 ? 'no topics exist yet' : `the topics are ${known.join(', ')}`,
    )
  const found: TopicDescription[] = []
  for (const name of topics ?? known) {
    const groups = await Array.fromAsync(listNames(store, `+group\0${name}\0`, readOptions))
    found.push({ name, groups, schema: await storedSchema(store, name, readOptions) })
  }
  const isInKafka = log.guarantees.engine === 'kafka'
  return {
    asyncapi: '3.0.0',
    info: { title, version },
    defaultContentType: 'application/json',
    channels: Object.fromEntries(found.map(({ name }) => [name, channelOf(name, isInKafka)])),
    operations: Object.fromEntries(found.flatMap(operationsOf)),
    components: {
      messages: Object.fromEntries(found.map((each) => [each.name, messageObjectOf(each, isInKafka)])),
    },
  }
}

const channelOf = (name: string, isInKafka: boolean): JsonSchema => ({
  address: name,
  messages: { event: { $ref: `#/components/messages/${name}` } },
  ...(isInKafka && { bindings: { kafka: { topic: name } } }),
})

function operationsOf({ name, groups }: TopicDescription): [string, JsonSchema][] {
  const references = {
    channel: { $ref: `#/channels/${name}` },
    messages: [{ $ref: `#/channels/${name}/messages/event` }],
  }
  return [
    [`send_${name}`, { action: 'send', ...references }],
    ...groups.map((group): [string, JsonSchema] => [
      `receive_${name}_${group}`,
      { action: 'receive', title: group, ...references },
    ]),
  ]
}

const messageObjectOf = ({ name, schema }: TopicDescription, isInKafka: boolean): JsonSchema => ({
  name,
  contentType: 'application/json',
  payload: schema === undefined ? {} : rebaseReferences(schema, `#/components/messages/${name}/payload`),
  ...(isInKafka && { headers: cloudEventHeaders }),
})

/** Prefixes local `$ref`s with `base`. They are relative to the schema's root, which is not the document's root. */
function rebaseReferences(schema: JsonSchema, base: string): JsonSchema {
  const moved = JSON.stringify(schema, (name, value: unknown) =>
    name === '$ref' && typeof value === 'string' && value.startsWith('#') ? base + value.slice(1) : value,
  )
  return JSON.parse(moved) as JsonSchema
}

/** The headers of the CloudEvents 1.0 Kafka binding, in binary content mode. */
const cloudEventHeaders = {
  type: 'object',
  required: ['ce_specversion', 'ce_id', 'ce_source', 'ce_type'],
  properties: {
    ce_specversion: { type: 'string', const: '1.0' },
    ce_id: { type: 'string', description: 'The same each time the event is handled.' },
    ce_source: { type: 'string', format: 'uri-reference' },
    ce_type: { type: 'string' },
    ce_time: { type: 'string', format: 'date-time' },
    traceparent: { type: 'string', description: 'The span that published the event, by W3C Trace Context.' },
  },
}
