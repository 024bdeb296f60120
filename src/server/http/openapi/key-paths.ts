import { limits } from '../../../ports/key-value/limits.ts'
import { appendQuery, putQuery, rangeQuery, readQuery, writeQuery } from '../parameters.ts'
import { bytes, header, json, pathParameter, problems, queryParameters } from './builders.ts'
import type { Header, Paths } from './openapi.ts'
import * as schemas from './response-schemas.ts'

const tags = ['keys']
const ETAG = '^"\\d{1,15}"$'

const key = pathParameter(
  'key',
  `UTF-8, at most ${limits.keyBytesMax} bytes with its keyspace; percent-encode special characters, except "/".`,
  { type: 'string', minLength: 1 },
)
const etag: Header = {
  description: 'The version of the key.',
  schema: { type: 'string', pattern: ETAG },
}
const ifMatch = header(
  'If-Match',
  'Write only if this ETag is the current version. A list of ETags, or *, cannot be combined with Idempotency-Key.',
  {
    type: 'string',
    pattern: '^(\\*|"\\d{1,15}"(, *"\\d{1,15}")*)$',
  },
)
const ifNoneMatchWrite = header(
  'If-None-Match',
  'The key must not exist. Cannot be combined with If-Match.',
  {
    type: 'string',
    const: '*',
  },
)
const ifNoneMatchRead = header(
  'If-None-Match',
  'One or more cached ETags. The response is 304 if one of them is current. Malformed values match nothing.',
  { type: 'string', minLength: 1 },
)
const idempotencyKey = header(
  'Idempotency-Key',
  'A retry with the same key gets the original response and is not applied again. If If-Match failed, the key may be reused.',
  { type: 'string', minLength: 1, maxLength: limits.idempotencyKeyCharactersMax },
)

export const keyPaths = (): Paths => ({
  '/v1/keys/{key}': {
    parameters: [key],
    get: {
      tags,
      operationId: 'getKey',
      summary: 'Returns the value of a key, exactly as it was written.',
      parameters: [...queryParameters(readQuery), ifNoneMatchRead],
      responses: {
        200: bytes('The value.', { ETag: etag }),
        304: { description: 'The cached version is current.', headers: { ETag: etag } },
        ...problems(400, 404),
      },
    },
    put: {
      tags,
      operationId: 'putKey',
      summary: 'Sets a key. The write is durable on a majority before the response.',
      parameters: [...queryParameters(putQuery), ifMatch, ifNoneMatchWrite, idempotencyKey],
      requestBody: {
        description: `Stored unchanged, whatever the content type: at most ${limits.valueBytesMax} bytes.`,
        content: { 'application/octet-stream': {}, 'application/json': {}, 'text/plain': {} },
      },
      responses: {
        200: json('Written.', schemas.written, { ETag: etag }),
        ...problems(400, 409, 412, 413),
      },
    },
    post: {
      tags,
      operationId: 'appendToKey',
      summary:
        'Appends a value under the next sequence number of a key, without gaps, so that readers can follow it as a log.',
      parameters: [...queryParameters(appendQuery), idempotencyKey],
      requestBody: {
        description: `Stored unchanged, whatever the content type: at most ${limits.valueBytesMax} bytes.`,
        content: { 'application/octet-stream': {}, 'application/json': {}, 'text/plain': {} },
      },
      responses: {
        200: json('Appended.', schemas.appended, { ETag: etag }),
        ...problems(400, 409, 413),
      },
    },
    delete: {
      tags,
      operationId: 'deleteKey',
      summary: 'Deletes a key.',
      parameters: [...queryParameters(writeQuery), ifMatch, ifNoneMatchWrite, idempotencyKey],
      responses: {
        200: json('The key no longer exists.', schemas.removed),
        ...problems(400, 409, 412),
      },
    },
  },
  '/v1/range': {
    get: {
      tags,
      operationId: 'listKeys',
      summary: 'Returns one page of keys and values in key order, from one snapshot.',
      parameters: queryParameters(rangeQuery),
      responses: { 200: json('A page.', schemas.page), ...problems(400, 409) },
    },
  },
})
