import { once } from 'node:events'
import { chmodSync, mkdtempSync, renameSync, rmSync } from 'node:fs'
import { createServer, type Server, type Socket } from 'node:net'
import { dirname, join } from 'node:path'
import { DureError } from '../../foundation/errors.ts'
import {
  type ControlRequest,
  type ControlResponse,
  controlRequest,
  REQUEST_BYTES_MAX,
} from './control-protocol.ts'

/** Listens for CLI requests on the control socket, which only its owner can use. Returns a function that closes it. */
export async function listenForControl(
  address: string,
  handle: (request: ControlRequest) => Promise<ControlResponse>,
): Promise<() => void> {
  const isNamedPipe = address.startsWith('\\\\')
  const server = createServer((socket) => serve(socket, handle))
  try {
    if (isNamedPipe) await once(server.listen(address), 'listening')
    else await listenPrivately(server, address)
  } catch (cause) {
    server.close()
    const message = `cannot create the control socket ${address}: ${(cause as Error).message}`
    throw new DureError('data-directory', message, { cause })
  }
  return () => {
    if (server.listening && !isNamedPipe) rmSync(address, { force: true })
    server.close()
  }
}

/**
 * A socket cannot be created with a mode, so it gets one in a private directory and is then moved. It may replace the
 * socket of a crashed supervisor: this process holds the directory lock, so no other one is running.
 */
async function listenPrivately(server: Server, address: string): Promise<void> {
  // The names are short, so that this path is no longer than `address`.
  const hidden = mkdtempSync(join(dirname(address), '.c'))
  try {
    const path = join(hidden, 's')
    await once(server.listen(path), 'listening')
    chmodSync(path, 0o600)
    renameSync(path, address)
  } finally {
    rmSync(hidden, { recursive: true, force: true })
  }
}

function serve(socket: Socket, handle: (request: ControlRequest) => Promise<ControlResponse>): void {
  let received = ''
  socket.setEncoding('utf8')
  // A client that disconnects early just misses its response.
  socket.on('error', () => socket.destroy())
  socket.on('data', (text: string) => {
    received += text
    const end = received.indexOf('\n')
    if (end === -1) {
      if (received.length > REQUEST_BYTES_MAX) socket.destroy()
      return
    }
    socket.pause()
    void respond(received.slice(0, end), handle).then((response) =>
      socket.end(`${JSON.stringify(response)}\n`),
    )
  })
}

async function respond(
  line: string,
  handle: (request: ControlRequest) => Promise<ControlResponse>,
): Promise<ControlResponse> {
  let request: ControlRequest
  try {
    request = controlRequest.parse(JSON.parse(line))
  } catch {
    return {
      ok: false,
      code: 'invalid',
      message: 'the supervisor does not know this command: it may be of another version',
    }
  }
  try {
    return await handle(request)
  } catch (error) {
    const code = error instanceof DureError && error.code === 'invalid' ? 'invalid' : 'unavailable'
    return { ok: false, code, message: (error as Error).message }
  }
}
