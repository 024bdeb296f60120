import { FieldReader } from '../../../foundation/field-reader.ts'
import { decodeHeader, type Header, noHeader } from './header.ts'
import { MessageWriter } from './message-writer.ts'

/** Encodes the protobuf message `AuthenticateRequest { name = 1, password = 2 }`. */
export const encodeAuthenticate = (name: string, password: string): Buffer =>
  new MessageWriter(name.length + password.length).string(2, password).string(1, name).finish()

/** Reads the token from the protobuf message `AuthenticateResponse { header = 1, token = 2 }`. */
export function decodeToken(message: Uint8Array): string {
  const reader = new FieldReader(message)
  while (reader.next()) if (reader.field === 2) return reader.text
  throw new Error('an AuthenticateResponse without a token')
}

/** Encodes the protobuf message `StatusRequest`, which has no fields. */
export const encodeStatus = (): Buffer => new MessageWriter(0).finish()

/** Reads the server's version from the protobuf message `StatusResponse { header = 1, version = 2, … }`. */
export function decodeServerVersion(message: Uint8Array): string {
  const reader = new FieldReader(message)
  while (reader.next()) if (reader.field === 2) return reader.text
  throw new Error('a StatusResponse without a version')
}

export interface Status {
  /** The size of the member's database file, which is what counts against the quota. */
  readonly sizeBytes: number
  /** Absent before etcd 3.6, and negative if the quota is disabled. */
  readonly quotaBytes: number | undefined
  /** The alarms of the whole cluster, and whether the member lacks a leader. */
  readonly errors: readonly string[]
}

/** Decodes the protobuf message `StatusResponse { dbSize = 3, errors = 8, dbSizeQuota = 12, … }`. */
export function decodeStatus(message: Uint8Array): Status {
  const reader = new FieldReader(message)
  const errors: string[] = []
  let sizeBytes = 0
  let quotaBytes: number | undefined
  while (reader.next()) {
    if (reader.field === 3) sizeBytes = reader.number
    else if (reader.field === 8) errors.push(reader.text)
    else if (reader.field === 12) quotaBytes = Number(reader.long)
  }
  return { sizeBytes, quotaBytes, errors }
}

/** Encodes the protobuf message `AlarmRequest`, whose default action lists the alarms. */
export const encodeGetAlarms = (): Buffer => new MessageWriter(0).finish()

const NOSPACE = 1

/** Looks for NOSPACE in the protobuf message `AlarmResponse { alarms = 2 }`, with `AlarmMember { alarm = 2 }`. */
export function decodeHasSpaceAlarm(message: Uint8Array): boolean {
  const reader = new FieldReader(message)
  while (reader.next()) {
    if (reader.field !== 2) continue
    const member = new FieldReader(reader.bytes)
    while (member.next()) if (member.field === 2 && member.number === NOSPACE) return true
  }
  return false
}

/** Encodes the protobuf message `LeaseGrantRequest { TTL = 1, ID = 2 }`. */
export const encodeLeaseGrant = (id: number, ttlSeconds: number): Buffer =>
  new MessageWriter(0).number(2, id).number(1, ttlSeconds).finish()

/** Encodes the protobuf message `LeaseRevokeRequest { ID = 1 }`. */
export const encodeLeaseRevoke = (id: number): Buffer => new MessageWriter(0).number(1, id).finish()

/** Encodes the protobuf message `LeaseKeepAliveRequest { ID = 1 }`. */
export const encodeKeepAlive = (id: number): Buffer => new MessageWriter(0).number(1, id).finish()

export interface LeaseResponse {
  readonly header: Header
  readonly id: number
  /** In a keep-alive response, 0 means that the lease does not exist. */
  readonly ttlSeconds: number
}

/**
 * Decodes a `LeaseGrantResponse` or `LeaseKeepAliveResponse`. Both have the protobuf fields `{ header = 1, ID = 2, TTL
 * = 3 }`.
 */
export function decodeLeaseResponse(message: Uint8Array): LeaseResponse {
  const reader = new FieldReader(message)
  let header = noHeader
  let id = 0
  let ttlSeconds = 0
  while (reader.next()) {
    if (reader.field === 1) header = decodeHeader(reader.bytes)
    else if (reader.field === 2) id = reader.number
    else if (reader.field === 3) ttlSeconds = reader.number
  }
  return { header, id, ttlSeconds }
}
