import { backupQuery } from '../parameters.ts'
import { bytes, problems, queryParameters } from './builders.ts'
import type { Paths } from './openapi.ts'

export const backupPaths = (): Paths => ({
  '/v1/backup': {
    get: {
      tags: ['cluster'],
      operationId: 'getBackup',
      summary: 'Downloads a backup of all writes acknowledged before the request, for `dure restore`.',
      parameters: queryParameters(backupQuery),
      responses: {
        200: bytes('The backup file. It is complete only if it ends with its trailer.', {
          'Content-Disposition': { description: 'A suggested file name.', schema: { type: 'string' } },
        }),
        ...problems(400),
      },
    },
  },
})
