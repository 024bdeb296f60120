import { createHash } from 'node:crypto'
import * as z from 'zod'
import type { BackupSource } from '../../../cluster/node/backup/backups.ts'
import { BackupWriter } from '../../../cluster/storage/snapshot/backup-writer.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { BackupRateFloor } from '../dependencies.ts'
import { nodeRoute } from '../node-route.ts'
import { callQuery, queryChoice } from '../schemas.ts'

const TIMEOUT_MS = 5_000

const defaultRateFloor: BackupRateFloor = { graceMs: 60_000, bytesPerSecondMin: 256 << 10 }

/** The file's trailer shows whether a download is complete (`cluster/storage/snapshot/backup-format.ts`). */
export const backupRoute = nodeRoute({
  operationId: 'getBackup',
  method: 'GET',
  path: '/v1/backup',
  tag: 'cluster',
  summary: 'Downloads a backup of all writes acknowledged before the request, for `dure restore`.',
  access: 'read',
  permission: 'backup',
  // A response to HEAD has no body, so nothing would read or close the backup's snapshot.
  refusesHead: true,
  query: callQuery.extend({
    allow_incomplete: queryChoice.optional().meta({
      description:
        'If true and replicas are down, back up what is reachable and record what is missing, instead of responding with 503.',
    }),
  }),
  responses: {
    200: {
      description: 'The backup file. It is complete only if it ends with its trailer.',
      body: 'application/octet-stream',
      headers: { 'Content-Disposition': z.string().meta({ description: 'A suggested file name.' }) },
    },
  },
  async handle({ c, query }, { node, log, backupRateFloor: pace = defaultRateFloor }) {
    const { timeout_ms: timeoutMs = TIMEOUT_MS, allow_incomplete } = query
    const source = await node.openBackup(timeoutMs, { allowIncomplete: allow_incomplete === 'true' })
    const { clusterId, index } = source.header
    log.info('backup-begins', { index })
    c.header('content-type', 'application/octet-stream')
    c.header('content-disposition', `attachment; filename="${clusterId}-${index}.dure"`)
    c.header('x-content-type-options', 'nosniff')
    const ended = (error: Error | undefined, bytes: number): void => {
      if (error !== undefined) return log.warn('backup-failed', { index, bytes, error })
      const keyspaces = source.missing.map(({ keyspace }) => keyspace).join()
      if (keyspaces !== '') log.warn('backup-incomplete', { index, keyspaces })
      log.info('backup-ended', { index, bytes })
    }
    return c.body(toReadableStream(source, pace, ended))
  },
})

/** A node cannot tell whether a download has reached a disk, so the client reports that. */
export const backupVerifiedRoute = nodeRoute({
  operationId: 'recordBackup',
  method: 'POST',
  path: '/v1/backup/verified',
  tag: 'cluster',
  summary: 'Records that a complete backup was just stored. The leader warns when the last one is too old.',
  access: 'write',
  permission: 'backup',
  query: callQuery,
  response: z.object({ recorded: z.literal(true) }),
  async handle({ query }, { node }) {
    await node.recordBackup(query.timeout_ms ?? TIMEOUT_MS)
    return { recorded: true as const }
  },
})

/** Streams a backup. Each chunk is read on demand, and the snapshot is released however the stream ends. */
function toReadableStream(
  source: BackupSource,
  pace: BackupRateFloor,
  ended: (error: Error | undefined, sentBytes: number) => void,
): ReadableStream<Uint8Array> {
  const writer = new BackupWriter(createHash('sha256'))
  const beganMs = performance.now()
  let sentBytes = 0
  let hasHeader = false
  let isOver = false
  let timer: NodeJS.Timeout | undefined
  const end = (error?: Error): void => {
    if (isOver) return
    isOver = true
    clearTimeout(timer)
    source.close()
    ended(error, sentBytes)
  }
  const hurry = (controller: ReadableStreamDefaultController<Uint8Array>): void => {
    clearTimeout(timer)
    const allowedMs = pace.graceMs + (sentBytes / pace.bytesPerSecondMin) * 1_000
    timer = setTimeout(
      () => {
        const error = new DureError('timeout', `the backup was read too slowly: ${sentBytes} bytes were sent`)
        end(error)
        controller.error(error)
      },
      Math.max(0, allowedMs - (performance.now() - beganMs)),
    )
  }
  const send = (controller: ReadableStreamDefaultController<Uint8Array>, bytes: Uint8Array): void => {
    sentBytes += bytes.length
    controller.enqueue(bytes)
    hurry(controller)
  }
  return new ReadableStream<Uint8Array>(
    {
      start: hurry,
      pull: (controller) =>
        new Promise((resolve) => {
          if (!hasHeader) {
            hasHeader = true
            send(controller, writer.header(source.header))
            return resolve()
          }
          source.next((error, chunk) => {
            if (isOver) return resolve()
            if (error !== undefined) {
              end(error)
              controller.error(error)
            } else if (chunk !== undefined) {
              send(controller, writer.chunk(chunk))
            } else {
              send(controller, writer.trailer(source.missing))
              end()
              controller.close()
            }
            resolve()
          })
        }),
      cancel: () => end(new DureError('aborted', 'the client disconnected during the backup')),
    },
    { highWaterMark: 0 },
  )
}
