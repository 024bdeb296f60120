// Adds to pg's handshake what libpq has and pg lacks. It uses parts of pg's `Connection` that are the same in all of version 8.

import type { Socket } from 'node:net'
import type { Client } from 'pg'
import { codeOf, messageOf } from '../../foundation/error-details.ts'

const SSL_REFUSED = 'N'
const BOUND_MECHANISM = 'SCRAM-SHA-256-PLUS'

/**
 * If the server has no TLS, continues on the same socket without it, where pg would fail. So every connection asks
 * again, and none costs a second socket. Call it right after `connect`.
 */
export function continueIfNoTls(client: Client): void {
  const connection = client.connection as Client['connection'] & { attachListeners(stream: unknown): void }
  const { stream } = connection
  const upgrade = stream.listeners('data').at(-1) as (response: Buffer) => void
  stream.off('data', upgrade).once('data', (response: Buffer) => {
    if (response.toString() !== SSL_REFUSED) return upgrade(response)
    client.ssl = false
    connection.attachListeners(stream)
    // pg answers this event with the startup message.
    connection.emit('sslconnect')
  })
}

/** Fails the connection unless the server sends something in time. Call it right after `connect`. */
export function limitSilence(client: Client, limitMs: number): Disposable {
  const socket = client.connection?.stream as Socket | undefined
  const check = (): unknown => socket?.bytesRead === 0 && socket.destroy(new Error('timeout expired'))
  // Timers run before reads, so a busy process first reads what has arrived.
  const timer = setTimeout(() => setImmediate(check), limitMs)
  // The fake timers of test runners are not disposable.
  return { [Symbol.dispose]: () => clearTimeout(timer) }
}

/**
 * Enforces `channel_binding=require`; pg only prefers it. A server that asks for the password in another way gets
 * nothing. Call it before `connect`, and the returned function afterwards, because a server may ask for no password.
 */
export function requireChannelBinding(client: Client): () => void {
  const { connection } = client
  const isSupported = 'enableChannelBinding' in client
  const found = isSupported
    ? `the server did not authenticate with ${BOUND_MECHANISM}: enable TLS and SCRAM on it`
    : 'this version of pg lacks it: install pg 8.14 or later'
  const error = (): Error =>
    Object.assign(new Error(`channel_binding is require, but ${found}, or remove that setting`), {
      code: '28000',
    })
  const refuse = (): unknown => connection.stream.destroy(error())
  let isBound = false
  connection.on('authenticationCleartextPassword', refuse)
  connection.on('authenticationMD5Password', refuse)
  connection.on('authenticationSASL', ({ mechanisms }: { readonly mechanisms: readonly string[] }) => {
    if (!isSupported || !mechanisms.includes(BOUND_MECHANISM)) refuse()
  })
  // pg fails the connection if the proof in this message is wrong.
  connection.on('authenticationSASLFinal', () => (isBound = true))
  return () => {
    if (!isBound) throw error()
  }
}

/** Whether the server offered TLS, but has no cipher in common with Node, or its `pg_hba.conf` allows only clear text. */
export const isTlsUnusable = (error: unknown): boolean =>
  /^(ERR_SSL_|EPROTO)/.test(codeOf(error)) || /pg_hba.*SSL/.test(messageOf(error))

/** Adds to Node's message about a certificate that failed verification what the URL should say. */
export function explainCertificateError(error: unknown): void {
  if (!/CERT|UNABLE_TO_VERIFY|INVALID_(CA|PURPOSE)/.test(codeOf(error))) return
  const verified =
    codeOf(error) === 'ERR_TLS_CERT_ALTNAME_INVALID'
      ? 'Use the certificate’s host name in the URL, or sslmode=verify-ca with sslrootcert'
      : 'Add sslrootcert=FILE to the URL, with the certificate of the server’s authority'
  const failure = error as Error
  failure.message += `. ${verified}. To encrypt without verifying the server, write sslmode=no-verify without sslrootcert`
}
