import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { newToken } from '../../../src/cli/user/manage-users.ts'
import { consolePage } from '../../../src/dashboard/api/page-html.ts'
import { open } from '../../../src/entries/index.ts'
import { encodeUser, type UserLimits, userKey } from '../../../src/ports/access/user.ts'
import type { EventLog } from '../../../src/ports/event-log/event-log.ts'
import { freePorts } from '../../../src/proof/clusters/free-ports.ts'
import { createLog } from '../../../src/server/log/log.ts'
import { parseNodeArguments } from '../../../src/server/process/node-arguments.ts'
import { runNode } from '../../../src/server/process/run-node.ts'
import { temporaryDirectory } from '../temporary-directory.ts'

interface UserOptions {
  readonly limits?: UserLimits
  readonly livenessTimeoutMs?: number
  /** Stands in for Kafka. */
  readonly events?: EventLog
}

/** Starts one node with TLS on loopback, in this process. */
export async function startSecuredNode(...more: readonly string[]) {
  const directory = temporaryDirectory('access')
  const certificates = join(directory, 'certificates')
  const created = await runInProcess(['certificates', 'create', '--nodes', '1', '--out', certificates])
  expect(created.stderr).toContain('certificates')
  const [http, peer] = await freePorts(2)
  const line = `--node-id 1 --cluster-id shop --members 1=127.0.0.1:${peer} --http 127.0.0.1:${http}`
  const paths = ['--directory', join(directory, 'node'), '--certificates', certificates]
  const warnings: { readonly event: string; readonly who?: string; readonly what?: string }[] = []
  const log = createLog({ level: 'warn', write: (entry) => warnings.push(JSON.parse(entry)) })
  const die = (reason: Error): never => {
    throw reason
  }
  const start = (...flags: string[]) =>
    runNode(parseNodeArguments([...line.split(' '), ...flags, ...more, ...paths]), log, die, consolePage())
  let node = await start('--initialize', '--found')
  const [ca, cert, key] = ['authority.crt', 'client.crt', 'client.key'].map((name) =>
    readFileSync(join(certificates, name), 'utf8'),
  ) as [string, string, string]
  const connect = [`127.0.0.1:${peer}`]
  const admin = await open({ connect, tls: { ca, cert, key } })
  let users = 0

  async function addUser(roles: readonly string[], limits?: UserLimits) {
    const name = `user-${++users}`
    const { token, fingerprint } = newToken(name)
    await admin.store.put(userKey(name), encodeUser({ fingerprint, roles, createdMs: 0, ...limits }))
    return { name, token }
  }

  /** Adds a user with these roles, and connects as that user until the test ends. */
  async function user(roles: readonly string[], { limits, events, ...rest }: UserOptions = {}) {
    const { name, token } = await addUser(roles, limits)
    const logger = recordingLogger()
    const elsewhere = events && Object.assign(events, { [Symbol.asyncDispose]: async () => {} })
    const options = {
      connect,
      tls: { ca },
      token,
      ...rest,
      logger,
      ...(elsewhere && { events: { name: 'elsewhere', open: async () => elsewhere } }),
    }
    const connectAgain = async () => {
      const dure = await open(options)
      onTestFinished(() => dure.close())
      return dure
    }
    /** Everything that the node has refused this user, including what a block did not report. */
    const refusals = () => warnings.filter(({ who }) => who === name).map(({ what }) => what)
    return { dure: await connectAgain(), connectAgain, token, logger, refusals }
  }

  /** Stops the node, and starts it again once `until` has resolved. */
  async function restart(until: Promise<unknown>): Promise<void> {
    await node.stop()
    await until
    node = await start()
  }

  async function stop(): Promise<void> {
    await admin.close()
    await node.stop()
  }

  const web = `http://127.0.0.1:${http}`
  return { admin, addUser, user, warnings, web, certificates, restart, stop }
}

export type SecuredNode = Awaited<ReturnType<typeof startSecuredNode>>
