import { existsSync, mkdirSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { freePorts } from '../../../src/proof/clusters/free-ports.ts'
import { waitFor } from '../../../src/proof/clusters/wait-for.ts'
import { ServerProcess } from '../server-process.ts'
import { RedisConnection } from './redis-connection.ts'

const START_TIMEOUT_MS = 10_000
const STOP_TIMEOUT_MS = 5_000

/** Where Redis' server is installed; undefined when it is not. */
export function findRedis(): string | undefined {
  const directories = (process.env.PATH ?? '').split(delimiter)
  return [...directories, '/usr/bin', '/usr/local/bin']
    .map((directory) => join(directory, 'redis-server'))
    .find(existsSync)
}

/** One server on this machine. With `appendfsync`, it writes an append-only file and syncs it that often; by default it writes nothing. */
export class RedisServer {
  readonly name = 'redis'
  readonly port: number
  readonly #process: ServerProcess

  private constructor(port: number, process: ServerProcess) {
    this.port = port
    this.#process = process
  }

  static async start(
    program: string,
    directory: string,
    appendfsync?: 'everysec' | 'always',
  ): Promise<RedisServer> {
    mkdirSync(directory, { recursive: true })
    const [port] = (await freePorts(1)) as [number]
    const args = ['--bind', '127.0.0.1', '--port', String(port), '--dir', directory]
    const server = new ServerProcess({
      program,
      args: [
        ...args,
        '--save',
        '',
        ...(appendfsync ? ['--appendonly', 'yes', '--appendfsync', appendfsync] : []),
      ],
      logPath: join(directory, 'redis.log'),
    })
    await waitFor('redis', START_TIMEOUT_MS, async () => {
      const connection = new RedisConnection(port)
      return connection.send('PING').finally(() => connection.close())
    })
    return new RedisServer(port, server)
  }

  get pids(): readonly number[] {
    return [this.#process.pid]
  }

  stop(): Promise<void> {
    return this.#process.stop(STOP_TIMEOUT_MS)
  }
}
