/**
 * Loaded before a program from the docs. It ends the program before it connects to a server other than its own or the
 * test's database, listens on a fixed port, or starts a process. The docs name hosts and ports that a test must not use.
 */
import childProcess from 'node:child_process'
import { writeSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { type AddressInfo, type ListenOptions, Server, Socket } from 'node:net'

const { DATABASE_URL } = process.env
const ownPorts = new Set(DATABASE_URL ? [Number(new URL(DATABASE_URL).port)] : [])

/** It exits instead of throwing, because the program or a driver could catch the error and retry. */
function refuse(action: string): never {
  writeSync(2, `the program is not self-contained: it ${action}\n`)
  process.exit(1)
}

/** Accepts `(options)`, `(port, host)` and `(path)`. Node itself passes the arguments as one array. */
function addressOf(args: readonly unknown[]): ListenOptions {
  const [first, second] = args.flat()
  if (typeof first === 'object' && first !== null) return first
  if (typeof first === 'string' && Number.isNaN(Number(first))) return { path: first }
  return {
    port: typeof first === 'function' ? 0 : Number(first ?? 0),
    host: typeof second === 'string' ? second : undefined,
  }
}

const isLoopback = (host = 'localhost'): boolean => host === 'localhost' || host === '127.0.0.1'

const { listen } = Server.prototype
Server.prototype.listen = function (this: Server, ...args: unknown[]) {
  const { host, port, path } = addressOf(args)
  if (path || port || !isLoopback(host)) refuse(`listens on ${path ?? `${host ?? ''}:${port}`}`)
  this.prependOnceListener('listening', () => ownPorts.add((this.address() as AddressInfo).port))
  // Without a host, the server would listen on every interface.
  const callbacks = args.filter((arg) => typeof arg === 'function')
  return Reflect.apply(listen, this, [{ host: '127.0.0.1', port: 0 }, ...callbacks])
}

const { connect } = Socket.prototype
Socket.prototype.connect = function (this: Socket, ...args: unknown[]) {
  const { host, port, path } = addressOf(args)
  if (path || !isLoopback(host) || !ownPorts.has(Number(port)))
    refuse(`connects to ${path ?? `${host ?? ''}:${port}`}`)
  return Reflect.apply(connect, this, args)
}

for (const name of ['exec', 'execFile', 'execFileSync', 'execSync', 'fork', 'spawn', 'spawnSync'])
  Object.assign(childProcess, { [name]: (command: string) => refuse(`starts ${command}`) })
syncBuiltinESMExports()
