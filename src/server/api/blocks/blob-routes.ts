import type { Context } from 'hono'
import * as z from 'zod'
import { logOf } from '../../../blocks/core/monitor.ts'
import { DureError } from '../../../foundation/errors.ts'
import { withoutUndefined } from '../../../foundation/without-undefined.ts'
import { limits, refuseArgument } from '../../../ports/key-value/limits.ts'
import { parseJson, streamBody } from '../../transport/request-body.ts'
import { withoutRequestTimeout } from '../../transport/slow-client-limits.ts'
import { NotFound } from '../definition.ts'
import { changed, count, pageOf, pageQuery, queryChoice, queryNumber, resourceName } from '../schemas.ts'
import { takePage } from '../take-page.ts'
import { download, downloadDefinition } from './blob-download.ts'
import { contextOf, snakeCased } from './conversions.ts'
import { type Route, route } from './route.ts'

const tag = 'blobs'
const storeParams = z.strictObject({ store: resourceName('The name of the blob store.') })
const oneBlob = {
  tag,
  path: '/v1/blobs/{store}/keys/{key}',
  params: storeParams.extend({ key: z.string().min(1).meta({ description: 'It may contain slashes.' }) }),
}
const optionalText = (description: string): z.ZodOptional<z.ZodString> =>
  z.string().optional().meta({ description })
const prefix = optionalText('Only the blobs whose key begins with this.')
const blobInfo = z.object({
  key: z.string(),
  size_bytes: count,
  sha256: z.string().meta({ description: 'In hexadecimal. It is the ETag without quotes.' }),
  metadata: z.unknown().optional(),
  created_at_ms: z.number(),
  expires_at_ms: z.number().optional(),
})
export type ListedBlob = z.output<typeof blobInfo>

export const blobRoutes: readonly Route[] = [
  route({
    ...oneBlob,
    operationId: 'putBlob',
    method: 'PUT',
    summary: 'Stores a body of any size as a blob, which appears whole or not at all.',
    access: 'write',
    query: z.strictObject({
      metadata: optionalText('Any JSON value. Lists return it.'),
      ttl_ms: queryNumber(limits.ttlMsMin, limits.ttlMsMax, 'Deletes the blob after this long.').optional(),
      sha256: optionalText('The expected SHA-256 in hexadecimal. A body with another hash is refused.'),
      resume: queryChoice.optional().meta({ description: 'Takes over an upload whose server was killed.' }),
    }),
    rawBody: { content: { 'application/octet-stream': undefined }, isStreamed: true },
    response: blobInfo.extend({ resumed_bytes: count }),
    problems: [409],
    async handle({ c, dure, params, query, call }) {
      refuseHeaders(c, ['If-Match', 'If-None-Match', 'Content-Range', 'Content-Encoding'])
      if (/^multipart\/form-data/i.test(c.req.header('content-type') ?? ''))
        refuseArgument('the body is a form', 'send the bytes of the file as the body, as curl -T FILE does')
      if (c.env.wasBodyRead?.())
        refuseArgument('a middleware has consumed the upload', 'mount adminApp before the body parsers')
      const metadata = query.metadata === undefined ? undefined : parseJson(query.metadata, 'metadata')
      const resume = query.resume === undefined ? undefined : query.resume === 'true'
      const options = { metadata, resume, ttlMs: query.ttl_ms, sha256: query.sha256, ...call }
      const blobs = dure.blobs(params.store)
      const stored = await withoutRequestTimeout(c.env.incoming.socket, () =>
        blobs.put(params.key, streamBody(c.req.raw), options),
      )
      c.header('etag', `"${stored.sha256}"`)
      return snakeCased(stored)
    },
  }),
  route({
    ...oneBlob,
    ...downloadDefinition,
    operationId: 'getBlob',
    method: 'GET',
    summary: 'Downloads a blob, or one range of it.',
    description: 'If the download fails partway, the connection closes before `Content-Length` is reached.',
    access: 'read',
    async handle({ c, dure, params: { store, key }, call }) {
      const blob = await dure.blobs(store).get(key, call)
      if (blob === undefined) throw new NotFound(`${store} has no blob ${JSON.stringify(key)}`)
      return download(c, blob, call.timeoutMs, (err) => {
        const where = `blobs ${store}`
        const message = `${where}: the download of ${JSON.stringify(key)} failed, and its connection was closed`
        logOf(contextOf(dure)).error({ event: 'download-failed', where, err }, message)
      })
    },
  }),
  route({
    ...oneBlob,
    operationId: 'deleteBlob',
    method: 'DELETE',
    summary: 'Deletes a blob.',
    access: 'write',
    response: changed,
    async handle({ c, dure, params, call }) {
      refuseHeaders(c, ['If-Match', 'If-None-Match'])
      return { changed: await dure.blobs(params.store).delete(params.key, call) }
    },
  }),
  route({
    operationId: 'listBlobs',
    method: 'GET',
    path: '/v1/blobs/{store}',
    tag,
    summary: 'Lists the blobs of a store by key, with their metadata.',
    access: 'read',
    params: storeParams,
    query: pageQuery.extend({ prefix }),
    response: pageOf(blobInfo),
    async handle({ dure, params, query: { prefix, cursor, limit }, call }) {
      const blobs = dure
        .blobs(params.store)
        .list(withoutUndefined({ prefix, after: cursor, limit: limit + 1, ...call }))
      const { items, next } = await takePage(blobs, limit, ({ key }) => key)
      return { items: items.map(snakeCased), next }
    },
  }),
  route({
    operationId: 'pruneBlobs',
    method: 'POST',
    path: '/v1/blobs/{store}/prune',
    tag,
    summary: 'Deletes all blobs with a prefix, except the `keep_last` that were written last.',
    access: 'write',
    params: storeParams,
    body: z.strictObject({
      prefix,
      keep_last: count,
      dry_run: z.boolean().optional().meta({ description: 'Only returns the keys that would be deleted.' }),
    }),
    response: z.object({ deleted: z.array(z.string()) }),
    handle: async ({ dure, params, body: { prefix, keep_last: keepLast, dry_run: dryRun }, call }) => ({
      deleted: await dure.blobs(params.store).prune(withoutUndefined({ prefix, keepLast, dryRun, ...call })),
    }),
  }),
]

/** Ignoring one of these headers would replace a blob that the client meant to keep, or store the wrong bytes. */
function refuseHeaders(c: Context, names: readonly string[]): void {
  const name = names.find((each) => c.req.header(each) !== undefined)
  if (name !== undefined)
    throw new DureError('unsupported', `a write of a blob does not support ${name}: omit the header`)
}
