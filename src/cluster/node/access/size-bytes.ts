import type { StoredRow } from '../../../ports/key-value/key-value-store.ts'
import type { Request, Response } from '../../wire/envelope/envelope.ts'

/** Of the keys and values in a request, about. */
export function requestBytes(request: Request): number {
  switch (request.kind) {
    case 'command':
      return request.command.length + (request.requirements?.replaces?.length ?? 0)
    case 'get':
      return request.key.length
    case 'get-many':
      return request.keys.reduce((sum, { length }) => sum + length, 0)
    case 'keyspace':
      return request.key.length + request.changes.length
    default:
      return 0
  }
}

/** Of the keys and values in an answer. */
export function responseBytes(response: Response): number {
  switch (response.status) {
    case 'value':
      return response.value?.length ?? 0
    case 'rows':
      return response.rows.reduce((sum, row) => sum + rowBytes(row), 0)
    case 'json':
      return response.json.length
    default:
      return 0
  }
}

const rowBytes = ({ key, value }: StoredRow): number => key.length + value.length
