import * as z from 'zod'
import { encodeKey } from '../../../blocks/keyspace/key-codec.ts'
import { LEASE_ID_FORM } from '../../../cluster/client/lease/lease-string.ts'
import { assert } from '../../../foundation/assert.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { checkDepthIfJson } from '../../../foundation/json/json-depth.ts'
import type { Append } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { numberedKey } from '../../../ports/key-value/numbered-key.ts'
import { respondNotFound } from '../../transport/error-responses.ts'
import { type RouteDefinition, routeWith, type ValidRequest } from '../definition.ts'
import type { RouteDependencies } from '../dependencies.ts'
import { count, idempotencyKeyHeader, queryChoice, queryNumber } from '../schemas.ts'
import { readQuery, removed, version, writeQuery } from './key-schemas.ts'
import { siblings, siblingsOf } from './row-json.ts'
import { ALLOW_DUPLICATES, checkUniqueIndexes } from './unique-indexes.ts'
import { conditionHeaders, etag, matchesEtag, writeOnCondition } from './write-condition.ts'

export type KeyDependencies = Pick<RouteDependencies, 'store' | 'leases' | 'overview'>
const route = routeWith<KeyDependencies>()

const ofKey = {
  path: '/v1/keys/{key}',
  tag: 'keys',
  permission: 'store',
  params: z.object({
    key: z.string().meta({
      minLength: 1,
      description: `UTF-8, at most ${limits.keyBytesMax} bytes with its keyspace; percent-encode special characters, except "/".`,
    }),
  }),
} as const

const withValue = {
  rawBody: {
    description: `Stored unchanged, whatever the content type: at most ${limits.valueBytesMax} bytes.`,
    content: {
      'application/octet-stream': undefined,
      'application/json': undefined,
      'text/plain': undefined,
    },
    advice: 'split the value over several keys',
  },
  bodyBytesMax: limits.valueBytesMax,
}

const putQuery = writeQuery.extend({
  ttl_ms: queryNumber(
    limits.ttlMsMin,
    limits.ttlMsMax,
    'Time to live of the key. Cannot be combined with lease.',
  ).optional(),
  lease: z
    .string()
    .optional()
    .meta({ pattern: LEASE_ID_FORM.source, description: 'The key is deleted when this lease ends.' }),
  allow_duplicates: queryChoice.optional().meta({ type: 'boolean', description: ALLOW_DUPLICATES }),
})

const idempotency = idempotencyKeyHeader(
  'A retry with the same key gets the original response and is not applied again. If If-Match failed, the key may be reused.',
)
const withEtag = {
  ETag: z.string().meta({ pattern: '^"\\d{1,15}"$', description: 'The version of the key.' }),
}

const withContext = {
  'Dure-Context': z.string().optional().meta({
    description: 'In a keyspace with siblings: identifies the values that were read. Pass it as `replaces`.',
  }),
}
const replaces = z.string().optional().meta({
  description:
    'In a keyspace with siblings: the Dure-Context of a read, whose values this write replaces. A put needs it if the key has a value.',
})
const replacing = (context: string | undefined) => context !== undefined && { replaces: { context } }

const appended = z.object({
  key: z.string().meta({
    description:
      'The key of the new row: the key that was appended to, followed by the 16-digit sequence number.',
  }),
  number: count.meta({ description: 'The last sequence number assigned to the value. Numbers start at 1.' }),
  version,
})

/** One key of a keyspace. The body is its raw value, and the ETag is its version. */
export const keyRoutes: readonly RouteDefinition<KeyDependencies>[] = [
  route({
    ...ofKey,
    operationId: 'getKey',
    method: 'GET',
    summary: 'Returns the value of a key, exactly as it was written.',
    access: 'read',
    query: readQuery,
    headers: {
      'If-None-Match': z.string().min(1).meta({
        description:
          'One or more cached ETags. The response is 304 if one of them is current. Malformed values match nothing.',
      }),
    },
    responses: {
      200: {
        description: 'The value.',
        body: 'application/octet-stream',
        headers: { ...withEtag, ...withContext },
      },
      300: { description: 'The key has siblings.', body: z.object({ siblings }), headers: withContext },
      304: { description: 'The cached version is current.', headers: withEtag },
    },
    problems: [404],
    async handle({ c, params: { key }, query: { keyspace, consistency, timeout_ms: timeoutMs } }, { store }) {
      const found = await store.get(encodeKey(keyspace, key), {
        consistency,
        signal: c.req.raw.signal,
        timeoutMs,
      })
      if (found.context !== undefined) c.header('dure-context', found.context)
      // Not `throw new NotFound`: a missing key is common, and capturing a stack would slow it down.
      if (!found.exists)
        return respondNotFound(c, `there is no key ${JSON.stringify(key)} in keyspace ${keyspace}`)
      if (found.siblings !== undefined) return c.json({ siblings: siblingsOf(found.siblings) }, 300)
      c.header('etag', etag(found.version))
      if (matchesEtag(c.req.header('if-none-match') ?? '', found.version)) return c.body(null, 304)
      c.header('content-type', 'application/octet-stream')
      // A browser must never interpret a stored value as HTML.
      c.header('x-content-type-options', 'nosniff')
      return c.body(found.value as Uint8Array<ArrayBuffer>)
    },
  }),
  route({
    ...ofKey,
    ...withValue,
    operationId: 'putKey',
    method: 'PUT',
    summary: 'Sets a key. The write is durable on a majority before the response.',
    access: 'write',
    query: putQuery.extend({ replaces }),
    headers: { ...conditionHeaders, ...idempotency },
    responses: { 200: { description: 'Written.', body: z.object({ version }), headers: withEtag } },
    problems: [409, 412],
    async handle(request, { store, overview, leases }) {
      const { c, params, query } = request
      const key = encodeKey(query.keyspace, params.key)
      const { value, ttlMs, lease } = writtenBy(request, leases)
      const [idempotencyKey, timeoutMs] = [c.req.header('idempotency-key'), query.timeout_ms]
      if (query.allow_duplicates !== 'true')
        await checkUniqueIndexes({ store, overview }, query.keyspace, timeoutMs)
      const { version } = await writeOnCondition(
        c,
        () => store.get(key, { timeoutMs }),
        (condition) =>
          store.put(key, value, {
            ...condition,
            ...replacing(query.replaces),
            idempotencyKey,
            timeoutMs,
            ttlMs,
            lease,
          }),
      )
      c.header('etag', etag(version))
      return c.json({ version })
    },
  }),
  route({
    ...ofKey,
    ...withValue,
    operationId: 'appendToKey',
    method: 'POST',
    summary:
      'Appends a value under the next sequence number of a key, without gaps, so that readers can follow it as a log.',
    access: 'write',
    query: putQuery.extend({
      count: queryNumber(1, limits.appendCountMax, 'How many sequence numbers the value occupies.').default(
        1,
      ),
    }),
    headers: idempotency,
    responses: { 200: { description: 'Appended.', body: appended, headers: withEtag } },
    problems: [409],
    async handle(request, { store, overview, leases }) {
      const { c, params, query } = request
      const key = encodeKey(query.keyspace, params.key)
      if (c.req.header('if-match') !== undefined || c.req.header('if-none-match') !== undefined) {
        throw new DureError('invalid', 'an append cannot be conditional: omit If-Match and If-None-Match')
      }
      const operation: Append = { kind: 'append', key, count: query.count, ...writtenBy(request, leases) }
      if (query.allow_duplicates !== 'true')
        await checkUniqueIndexes({ store, overview }, query.keyspace, query.timeout_ms)
      const result = await store.commit(
        { operations: [operation], idempotencyKey: c.req.header('idempotency-key') },
        { timeoutMs: query.timeout_ms },
      )
      assert(result.committed && result.numbers !== undefined, 'nothing was compared, and something appended')
      const number = result.numbers[0]!
      c.header('etag', etag(result.version))
      return c.json({ key: text(numberedKey(utf8(params.key), number)), number, version: result.version })
    },
  }),
  route({
    ...ofKey,
    operationId: 'deleteKey',
    method: 'DELETE',
    summary: 'Deletes a key.',
    access: 'write',
    query: writeQuery.extend({ replaces }),
    headers: { ...conditionHeaders, ...idempotency },
    response: removed,
    problems: [409, 412],
    async handle({ c, params, query: { keyspace, replaces, timeout_ms: timeoutMs } }, { store }) {
      const key = encodeKey(keyspace, params.key)
      const idempotencyKey = c.req.header('idempotency-key')
      const { existed } = await writeOnCondition(
        c,
        () => store.get(key, { timeoutMs }),
        (condition) => store.delete(key, { ...condition, ...replacing(replaces), idempotencyKey, timeoutMs }),
      )
      return { existed }
    },
  }),
]

/** The value that a request writes, and its lifetime. */
function writtenBy(
  { c, query: { ttl_ms: ttlMs, lease }, bytes }: ValidRequest<unknown, z.output<typeof putQuery>>,
  leases: KeyDependencies['leases'],
): Pick<Append, 'value' | 'ttlMs' | 'lease'> {
  const part = c.req.header('content-range')
  if (part !== undefined) {
    const message = `Content-Range is ${part}: partial writes are not supported; omit the header and send the whole value`
    throw new DureError('invalid', message)
  }
  checkDepthIfJson(bytes)
  return {
    value: bytes,
    ...(ttlMs !== undefined && { ttlMs }),
    ...(lease !== undefined && { lease: leases.named(lease) }),
  }
}
