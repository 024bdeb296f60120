import type { Server } from 'node:https'
import type { Socket } from 'node:net'
import { slowClientLimits } from './slow-client-limits.ts'

/** The first byte of a TLS handshake (RFC 8446, 5.1). No HTTP method begins with it. */
const HANDSHAKE = 0x16

/**
 * Makes an HTTPS server accept plain HTTP on the same port. Both kinds of connection share the server's limits and
 * timeouts. Call it after adding the `connection` listeners that prepare TLS.
 */
export function acceptPlainHttp(server: Server, stopping: AbortSignal): void {
  const tlsListeners = server.listeners('connection')
  /** Connections that have sent nothing yet. The server does not know them, so it cannot close them when it stops. */
  const silent = new Set<Socket>()
  stopping.addEventListener('abort', () => {
    for (const socket of silent) socket.destroy()
  })
  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    const timer = setTimeout(() => socket.destroy(), slowClientLimits.headersTimeout)
    const forget = (): void => {
      clearTimeout(timer)
      silent.delete(socket)
    }
    silent.add(socket)
    socket.on('error', () => socket.destroy()).once('close', forget)
    socket.once('data', (first: Buffer) => {
      forget()
      socket.pause().unshift(first)
      if (first[0] === HANDSHAKE) {
        for (const listener of tlsListeners) listener.call(server, socket)
        return
      }
      // An HTTPS server parses HTTP on whichever socket this event gives it.
      server.emit('secureConnection', socket)
      socket.resume()
    })
  })
}
