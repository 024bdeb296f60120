import { limits } from '../../../ports/key-value/limits.ts'
import { appendQuery, putQuery, rangeQuery, readQuery, writeQuery } from '../parameters.ts'
import { bytes, header, json, pathParameter, problems, queryParameters } from './builders.ts'
import type { Header, Paths } from './openapi.ts'
import * as schemas from './response-schemas.ts'

const tags = ['keys']
const ETAG = '^"\\d{1,15}"$'

const key = pathParameter(
  'key',
  `UTF-8, at most ${limits.keyBytesMax} bytes with its keyspace; percent-encode what is not plain, "/" may stay.`,
  { type: 'string', minLength: 1 },
)
const etag: Header = {
  description: 'The version of the key.',
  schema: { type: 'string', pattern: ETAG },
}
const ifMatch = header(
  'If-Match',
  'The version that must be the current one: an ETag of an earlier answer. Several, or * for any, do not go with Idempotency-Key.',
  {
    type: 'string',
    pattern: '^(\\*|"\\d{1,15}"(, *"\\d{1,15}")*)$',
  },
)
const ifNoneMatchWrite = header('If-None-Match', 'The key must not exist. Not together with If-Match.', {
  type: 'string',
  const: '*',
})
const ifNoneMatchRead = header(
  'If-None-Match',
  'The ETag that is known already: 304 when it is the current one, or one of several. Anything else matches nothing.',
  { type: 'string', minLength: 1 },
)
const idempotencyKey = header(
  'Idempotency-Key',
  'A retry with the same one is answered as the first time and never done twice. When If-Match did not hold, another request may use it.',
  { type: 'string', minLength: 1, maxLength: limits.idempotencyKeyCharactersMax },
)

export const keyPaths = (): Paths => ({
  '/v1/keys/{key}': {
    parameters: [key],
    get: {
      tags,
      operationId: 'getKey',
      summary: 'The value of a key, as the bytes that were put.',
      parameters: [...queryParameters(readQuery), ifNoneMatchRead],
      responses: {
        200: bytes('The value.', { ETag: etag }),
        304: { description: 'The version that is known is the current one.', headers: { ETag: etag } },
        ...problems(400, 404),
      },
    },
    put: {
      tags,
      operationId: 'putKey',
      summary: 'Sets a key; durable on a majority when answered.',
      parameters: [...queryParameters(putQuery), ifMatch, ifNoneMatchWrite, idempotencyKey],
      requestBody: {
        description: `Kept as it is, whatever its type: at most ${limits.valueBytesMax} bytes.`,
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
        'Puts a value under the next number of a key, without holes: a log that readers follow by number.',
      parameters: [...queryParameters(appendQuery), idempotencyKey],
      requestBody: {
        description: `Kept as it is, whatever its type: at most ${limits.valueBytesMax} bytes.`,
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
      summary: 'Removes a key.',
      parameters: [...queryParameters(writeQuery), ifMatch, ifNoneMatchWrite, idempotencyKey],
      responses: {
        200: json('It is not there any more.', schemas.removed),
        ...problems(400, 409, 412),
      },
    },
  },
  '/v1/range': {
    get: {
      tags,
      operationId: 'listKeys',
      summary: 'A page of rows in the order of their keys, from one snapshot.',
      parameters: queryParameters(rangeQuery),
      responses: { 200: json('A page.', schemas.page), ...problems(400, 409) },
    },
  },
})
