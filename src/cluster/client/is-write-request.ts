import type { Request } from '../wire/envelope/envelope.ts'
import { decodeReservedOperation } from '../wire/envelope/reserved-operation.ts'

/** Whether the request can change data. If such a request gets no response, its outcome is unknown. */
export const isWriteRequest = (request: Request): boolean =>
  request.kind === 'command' ||
  request.kind === 'member' ||
  (request.kind === 'keyspace' &&
    (request.action === 'update' || decodeReservedOperation(request)?.type === 'maintenance'))
