import { unreachable } from '../../../foundation/assert.ts'
import type { ErrorCode } from '../../../foundation/errors.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import type { ByteReader } from '../bytes/byte-reader.ts'
import type { ByteWriter } from '../bytes/byte-writer.ts'
import { readCommandResult, writeCommandResult } from '../command/result-codec.ts'
import type { GetResponse, Response, ResponseEnvelope } from './envelope.ts'
import {
  RESPONSE_ABSENT,
  RESPONSE_COMMAND,
  RESPONSE_CURSOR,
  RESPONSE_DONE,
  RESPONSE_EACH,
  RESPONSE_ERROR,
  RESPONSE_JSON,
  RESPONSE_ROWS,
  RESPONSE_VALUE,
} from './format.ts'
import { readPosition, writePosition } from './request-codec.ts'
import { readRows, writeRows } from './rows-codec.ts'

export function writeResponse(writer: ByteWriter, envelope: ResponseEnvelope): void {
  const { response } = envelope
  switch (response.status) {
    case 'command':
      writeHead(writer, RESPONSE_COMMAND, envelope)
      writeCommandResult(writer, response.result)
      return
    case 'value':
    case 'rows':
      writeHead(writer, kindOf(response), envelope)
      writeGetResponse(writer, response)
      return
    case 'each':
      writeHead(writer, RESPONSE_EACH, envelope)
      writer.varint(response.responses.length)
      for (const one of response.responses) {
        writer.byte(kindOf(one))
        writeGetResponse(writer, one)
      }
      return
    case 'cursor':
      writeHead(writer, RESPONSE_CURSOR, envelope)
      writePosition(writer, response.position)
      return
    case 'done':
      writeHead(writer, RESPONSE_DONE, envelope)
      return
    case 'json':
      writeHead(writer, RESPONSE_JSON, envelope)
      writer.text(response.json)
      return
    case 'error':
      writeHead(writer, RESPONSE_ERROR, envelope)
      writer.byte(ERROR_CODE_NUMBERS[response.code])
      writer.byte(
        (response.outcome === 'unknown' ? OUTCOME_UNKNOWN : 0) | (response.retryable ? RETRYABLE : 0),
      )
      writer.varint(Math.max(Math.ceil(response.retryAfterMs), 0))
      writer.text(response.message)
      writer.varint(response.leader)
      writer.text(response.leaderAddress)
      return
    default:
      unreachable(response)
  }
}

const kindOf = (response: GetResponse): number =>
  response.status === 'rows' ? RESPONSE_ROWS : response.value === undefined ? RESPONSE_ABSENT : RESPONSE_VALUE

function writeGetResponse(writer: ByteWriter, response: GetResponse): void {
  if (response.status === 'value') {
    writer.varint(response.version)
    if (response.value !== undefined) writer.bytes(response.value)
    return
  }
  writeRows(writer, response.rows)
  writer.flag(response.next !== undefined)
  if (response.next !== undefined) writer.bytes(response.next)
  writer.varint(response.snapshot)
}

function readGetResponse(reader: ByteReader): GetResponse {
  const kind = reader.byte()
  if (kind < RESPONSE_VALUE || kind > RESPONSE_ROWS)
    reader.fail(`expected the response to a get, found ${kind}`, 1)
  return readResponseBody(reader, kind) as GetResponse
}

/** Decodes the rest of a response, after its kind. */
export function readResponse(reader: ByteReader, kind: number): ResponseEnvelope {
  const id = reader.varint()
  return { type: 'response', id, response: readResponseBody(reader, kind) }
}

function readResponseBody(reader: ByteReader, kind: number): Response {
  switch (kind) {
    case RESPONSE_COMMAND:
      return { status: 'command', result: readCommandResult(reader) }
    case RESPONSE_VALUE: {
      const version = reader.varint() as Version
      return { status: 'value', value: reader.bytes(), version }
    }
    case RESPONSE_ABSENT:
      return { status: 'value', value: undefined, version: reader.varint() as Version }
    case RESPONSE_ROWS: {
      const rows = readRows(reader)
      const next = reader.flag() ? reader.bytes() : undefined
      return { status: 'rows', rows, next, snapshot: reader.varint() }
    }
    case RESPONSE_EACH:
      return {
        status: 'each',
        responses: Array.from({ length: reader.count(2) }, () => readGetResponse(reader)),
      }
    case RESPONSE_CURSOR:
      return { status: 'cursor', position: readPosition(reader) }
    case RESPONSE_DONE:
      return { status: 'done' }
    case RESPONSE_JSON:
      return { status: 'json', json: reader.text() }
    case RESPONSE_ERROR:
      return readError(reader)
    default:
      return reader.fail(`expected a kind of response, found ${kind}`)
  }
}

const OUTCOME_UNKNOWN = 1
const RETRYABLE = 2

function readError(reader: ByteReader): Response {
  const number = reader.byte()
  const code = ERROR_CODES[number]
  if (code === undefined) return reader.fail(`expected the number of an error code, found ${number}`, 1)
  const flags = reader.byte()
  if (flags > (OUTCOME_UNKNOWN | RETRYABLE)) reader.fail(`expected two flags, found ${flags}`, 1)
  return {
    status: 'error',
    code,
    outcome: (flags & OUTCOME_UNKNOWN) !== 0 ? 'unknown' : 'failed',
    retryable: (flags & RETRYABLE) !== 0,
    retryAfterMs: reader.varint(),
    message: reader.text(),
    leader: reader.varint(),
    leaderAddress: reader.text(),
  }
}

function writeHead(writer: ByteWriter, kind: number, envelope: ResponseEnvelope): void {
  writer.byte(kind)
  writer.varint(envelope.id)
}

/**
 * The wire numbers of the error codes. They must never change, because nodes of different versions talk to each other.
 */
const ERROR_CODE_NUMBERS: Readonly<Record<ErrorCode, number>> = {
  aborted: 1,
  closed: 2,
  'comparison-failed': 3,
  corrupt: 4,
  'data-directory': 5,
  disk: 6,
  forgotten: 7,
  invalid: 8,
  'not-leader': 9,
  overloaded: 10,
  protocol: 11,
  'session-expired': 12,
  'snapshot-expired': 13,
  timeout: 14,
  unavailable: 15,
  unsupported: 16,
  'wrong-cluster': 17,
  compacted: 18,
  'lease-lost': 19,
  removed: 20,
  deadlock: 21,
  'not-acquired': 22,
  'job-failed': 23,
  'step-failed': 24,
  undone: 25,
  'unknown-event': 26,
  forbidden: 27,
  'job-cancelled': 28,
  'job-expired': 29,
  'not-unique': 30,
  stopped: 31,
  ended: 32,
  'not-found': 33,
}

const ERROR_CODES: readonly (ErrorCode | undefined)[] = Object.entries(ERROR_CODE_NUMBERS).reduce(
  (codes, [code, number]) => {
    codes[number] = code as ErrorCode
    return codes
  },
  [] as (ErrorCode | undefined)[],
)
