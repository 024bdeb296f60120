import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { expect, test } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { connectRemote } from '../../src/cluster/client/remote/connect-remote.ts'
import { cassandra } from '../../src/entries/cassandra.ts'
import { etcd } from '../../src/entries/etcd.ts'
import { type OpenOptions, open, sendTraces, type Trouble, webhook } from '../../src/entries/index.ts'
import { kafka } from '../../src/entries/kafka.ts'
import { postgres } from '../../src/entries/postgres.ts'
import { parseNodeArguments } from '../../src/server/process/node-arguments.ts'
import { PostgresServer, requirePostgres } from '../support/servers/postgres-server.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { until } from '../support/waiting.ts'
import { driveBlocks } from './drive-blocks.ts'
import { CANARY, serve, Transcript } from './transcript.ts'

const timeout = 120_000

/** The address of a server that is no database: it refuses whatever it is sent. */
const wrongServer = async (): Promise<string> =>
  new URL(await serve((_, response) => response.writeHead(400).end())).host

test('no log, error, trace, metric or alert of a block shows a payload', { timeout }, async () => {
  const output = new Transcript()
  const receiver = await serve(async (request, response) => {
    output.add(request.url!.split('?')[0]!, await text(request))
    response.end()
  })
  const alert = webhook(`${receiver}/alerts?token=${CANARY}`)
  let hasAlerted = false
  const onTrouble = (trouble: Trouble): void => {
    // A second alert would be sent a minute later, when the receiver has closed.
    if (!hasAlerted) alert(trouble)
    hasAlerted = true
    output.add('onTrouble', trouble)
  }
  {
    await using traces = sendTraces({ service: 'shop', url: receiver, headers: { authorization: CANARY } })
    await using dure = await open({
      directory: temporaryDirectory('canary'),
      logger: output.logger,
      tracing: true,
    })
    await driveBlocks({ dure, output, onTrouble })
    output.add('trace sender', traces)
  }
  await until(() => output.has('"troubles"') && output.has('resourceSpans'))
  expect(output.leaks()).toEqual([])
})

test.runIf(requirePostgres())('nor does one on PostgreSQL, or show the password', { timeout }, async () => {
  const output = new Transcript()
  await using server = new PostgresServer()
  await server.start()
  const url = server.url.replace('app@', `app:${CANARY}@`)
  const engine = postgres({ url })
  await using dure = await open({ engine, logger: output.logger })
  await driveBlocks({ dure, output, onTrouble: (trouble) => output.add('onTrouble', trouble) })
  const databases = dure.databases({ primary: url, replicas: [] })
  await databases.pool.query('select 1')
  output.add('engine', engine)
  output.add('databases', databases)

  // PostgreSQL quotes the row that violates a constraint.
  await databases.pool.query(`alter table dure.entry add check (length(value) <> 7) not valid`)
  await output.fails('a refused write', () => dure.keyspace('plain').put('short', `${CANARY}!`))
  for (const wrong of [url.replace('app:', 'nobody:'), `${url}-missing`]) {
    await output.fails('a refused login', async () => {
      await using other = await open({ engine: postgres({ url: wrong }), logger: output.logger })
      await other.keyspace('cards').get('ada')
    })
  }
  await server.kill()
  await output.fails('an outage', () => dure.queue('charges').add(CANARY, { timeoutMs: 300 }))
  output.add('health', await dure.health({ timeoutMs: 300 }))
  expect(output.leaks()).toEqual([])
})

test('a client that cannot connect shows no password and no token', { timeout }, async () => {
  const output = new Transcript()
  const host = await wrongServer()
  const login = { username: 'app', password: CANARY }
  const tls = { key: CANARY, passphrase: CANARY }
  const directory = (): string => temporaryDirectory('canary')
  const clients: Record<string, () => OpenOptions> = {
    cluster: () => ({ connect: [host], token: CANARY }),
    'cluster with a bad key': () => ({ connect: [host], tls: { ca: 'none', cert: 'none', key: CANARY } }),
    'cluster with a login': () => ({ connect: [`app:${CANARY}@${host}`] }),
    postgres: () => ({ engine: postgres({ url: `postgres://app:${CANARY}@${host}/shop` }) }),
    'postgres with a bad URL': () => ({
      engine: postgres({ url: `postgres://127.0.0.1:${CANARY}#@${host}/shop` }),
    }),
    'a URL as the engine': () => ({ engine: `postgres://${host}/shop?password=${CANARY}` as never }),
    etcd: () => ({ engine: etcd({ endpoints: [host], ...login }) }),
    'etcd with a URL': () => ({ engine: etcd({ endpoints: [`http://app:${CANARY}@${host}`] }) }),
    cassandra: () => ({ engine: cassandra({ endpoints: [host], ...login }) }),
    kafka: () => ({
      directory: directory(),
      events: kafka({ brokers: [host], sasl: { mechanism: 'PLAIN', ...login } }),
    }),
    'kafka with a bad key': () => ({ directory: directory(), events: kafka({ brokers: [host], tls }) }),
  }
  const attempts = Object.entries(clients).map(([name, optionsOf]) =>
    output.fails(name, async () => {
      const options = optionsOf()
      output.add(`the engine of ${name}`, [
        'engine' in options && typeof options.engine === 'object' && options.engine,
        options.events,
      ])
      await using dure = await open({ ...options, logger: output.logger })
      output.add(name, dure)
      output.add(`the health of ${name}`, await dure.health({ timeoutMs: 500 }))
      await dure.topic('payments').publish(CANARY, { timeoutMs: 500 })
    }),
  )
  await Promise.all(attempts)
  for (const url of [`hooks.example/${CANARY}`, `ftp://hooks.example/?token=${CANARY}`])
    await output.fails('webhook', () => webhook(url))
  expect(output.leaks()).toEqual([])
})

test('a command that fails shows no password, token or passphrase, and no stored value', {
  timeout,
}, async () => {
  const output = new Transcript()
  const host = await wrongServer()
  const root = temporaryDirectory('canary')
  const [data, backup, config] = [join(root, 'data'), join(root, 'backup.dure'), join(root, 'node.json')]
  {
    await using dure = await open({ directory: data })
    await dure.keyspace('cards').put('ada', CANARY)
    await dure.backup(backup, { passphrase: `the right ${CANARY} passphrase` })
  }
  writeFileSync(config, `{ "webhook": ${CANARY} }`)
  const url = `postgres://app:${CANARY}@${host}/shop`
  const results = join(root, 'results')
  const env = { DURE_USER_TOKEN: CANARY, DURE_BACKUP_PASSPHRASE: `a wrong ${CANARY} passphrase` }
  const commands = [
    ['get', 'ada', '--connect', host],
    ['get', 'ada', '--connect', url],
    ['get', 'ada', '--postgres', url],
    ['get', 'ada', '--postgres', url, '--json'],
    ['get', 'ada', `--postgress=${url}`],
    ['test', '--workload', 'bank', '--endpoints', `app:${CANARY}@${host}`, '--store', results],
    ['copy', '--from', data, '--to', url],
    ['restore', backup, '--into', join(root, 'restored')],
  ]
  const runs = commands.map(async (args) => {
    const { code, stdout, stderr } = await runInProcess([...args, '--timeout-ms', '500'], {
      env,
      connect: connectRemote,
    })
    expect(code).not.toBe(0)
    output.add(`dure ${args[0]}`, stdout + stderr)
  })
  await Promise.all(runs)
  expect(existsSync(results)).toBe(false)
  await output.fails('dure node', () => parseNodeArguments(['--config', config]))
  expect(output.leaks()).toEqual([])
})
