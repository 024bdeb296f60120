import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { onTestFinished } from 'vitest'

/** The message `ReadyForQuery`, which ends a response. */
const READY = /Z\0{3}.[ITE]$/s

export interface FailingPooler {
  readonly url: string
  /** Lets the server run the next request that contains `text`, and sends an error in place of its response. */
  failAfter(text: string, severity: 'ERROR' | 'FATAL', code: string): void
  readonly isArmed: boolean
}

/** Starts a proxy that imitates a pooler which loses its server connection. It ends with the test. */
export async function failingPooler(serverUrl: string): Promise<FailingPooler> {
  const url = new URL(serverUrl)
  const serverPort = Number(url.port)
  const sockets = new Set<Socket>()
  let armed: { readonly text: string; readonly fields: string } | undefined
  const proxy = createServer((client) => {
    const server = connect(serverPort, url.hostname)
    let failure: string | undefined
    for (const socket of [client, server]) sockets.add(socket.on('error', () => {}))
    client.on('close', () => server.end())
    server.on('close', () => client.end())
    client.on('data', (bytes: Buffer) => {
      if (armed !== undefined && bytes.includes(armed.text)) [failure, armed] = [armed.fields, undefined]
      server.write(bytes)
    })
    server.on('data', (bytes: Buffer) => {
      if (failure === undefined) client.write(bytes)
      else if (READY.test(bytes.toString('latin1')))
        client.end(`E\0\0\0${String.fromCharCode(failure.length + 4)}${failure}`, 'latin1')
    })
  })
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => {
    proxy.close()
    for (const socket of sockets) socket.destroy()
  })
  url.port = String((proxy.address() as AddressInfo).port)
  return {
    url: url.href,
    failAfter(text, severity, code) {
      armed = { text, fields: `S${severity}\0C${code}\0Mthe pooler lost its server\0\0` }
    },
    get isArmed() {
      return armed !== undefined
    },
  }
}
