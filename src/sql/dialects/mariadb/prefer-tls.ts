import { connect, type Socket } from 'node:net'
import type { ConnectionOptions } from 'mysql2'

const UNVERIFIED = { rejectUnauthorized: false }
const HEADER_BYTES = 4
/** From the zero that ends the server's version to its capabilities: the connection ID, a salt and a filler. */
const CAPABILITIES_OFFSET = 1 + 4 + 8 + 1
const CLIENT_SSL = 0x800

/**
 * The mysql2 options that use TLS if the server offers it, as the `mysql` client does. There are none if the URL or the
 * settings decide about TLS, or do not use TCP.
 */
export function preferTls(uri: string, settings: ConnectionOptions = {}): ConnectionOptions {
  const { searchParams } = new URL(uri)
  const isDecided = (['ssl', 'stream', 'socketPath'] as const).some(
    (name) => settings[name] !== undefined || searchParams.has(name),
  )
  return isDecided ? {} : { stream: openSocket }
}

/** mysql2 has no such mode, but reads `config.ssl` only after the server's greeting, which this socket sees first. */
function openSocket({ config }: { readonly config: ConnectionOptions }): Socket {
  const socket = connect({
    host: config.host,
    port: config.port!,
    noDelay: true,
    keepAlive: config.enableKeepAlive,
    keepAliveInitialDelay: config.keepAliveInitialDelay,
  })
  let greeting = Buffer.alloc(0)
  return socket.on('data', function read(chunk: Buffer) {
    greeting = Buffer.concat([greeting, chunk])
    const versionEnd = greeting.indexOf(0, HEADER_BYTES)
    if (versionEnd === -1 || greeting.length < versionEnd + CAPABILITIES_OFFSET + 2) return
    socket.off('data', read)
    const offersTls = (greeting.readUInt16LE(versionEnd + CAPABILITIES_OFFSET) & CLIENT_SSL) !== 0
    Object.assign(config, { ssl: offersTls && UNVERIFIED })
  })
}
