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
