import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { connectRemote } from '../../src/cluster/client/remote/connect-remote.ts'
import { readClusterFile } from '../../src/cluster/local/cluster-file.ts'
import { type Keyspace, open } from '../../src/entries/index.ts'
import { freePorts } from '../../src/proof/clusters/free-ports.ts'
import { createLog } from '../../src/server/log/log.ts'
import { parseNodeArguments } from '../../src/server/process/node-arguments.ts'
import { type RunningNode, runNode } from '../../src/server/process/run-node.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { waitingWith } from '../support/waiting.ts'

let root: string
let logged: string
const running = new Set<RunningNode>()
beforeEach(() => {
  root = temporaryDirectory('links')
  logged = ''
})
afterEach(async () => {
  await Promise.all([...running].map((node) => node.stop()))
  running.clear()
})

const dure = (line: string, env = {}) => runInProcess(line.split(' '), { connect: connectRemote, env })
const { eventually } = waitingWith({ timeoutMs: 15_000, intervalMs: 200 })

interface Start {
  readonly peer?: string
  readonly directory?: string
  readonly clusterId?: string
  readonly certificates?: string
}

/** A cluster of one node. */
async function start(name: string, options: Start = {}) {
  const [httpPort, peerPort] = await freePorts(2)
  const {
    peer = `127.0.0.1:${peerPort}`,
    directory = join(root, name),
    clusterId = name,
    certificates,
  } = options
  const http = `127.0.0.1:${httpPort}`
  const secured = certificates === undefined ? '' : ` --certificates ${certificates}`
  const args = `--node-id 1 --cluster-id ${clusterId} --directory ${directory} --members 1=${peer} --http ${http} --initialize --found${secured}`
  const log = createLog({ write: (line) => (logged += line) })
  const node = await runNode(parseNodeArguments(args.split(' ')), log, (reason) => {
    throw reason
  })
  running.add(node)
  const run = (line: string) => dure(`${line} --keyspace cat --connect ${peer}${secured}`)
  return {
    peer,
    http,
    run,
    get: async (key: string) => (await run(`get ${key}`)).stdout.trim(),
    links: async () => (await run('link list')).stdout,
    stop: () => running.delete(node) && node.stop(),
  }
}

function startCopy(options: Start = {}) {
  const { clusterId } = readClusterFile(`${root}/copy`)!
  return start('copy', { ...options, clusterId, directory: `${root}/copy/node-1` })
}

async function linked() {
  const [eu, us] = [await start('eu'), await start('us')]
  await dure(`link create eu=${eu.peer} us=${us.peer} --keyspace cat`)
  await eu.run('put lamp 40')
  await eu.run('put sofa 900')
  await eventually(async () => [await us.get('lamp'), await us.get('sofa')]).toEqual(['40', '900'])
  return { eu, us }
}

async function linkedWithBackup() {
  const { eu, us } = await linked()
  await dure(`backup ${root}/eu.dure --http ${eu.http}`)
  const { stderr } = await dure(`restore ${root}/eu.dure --into ${root}/copy --nodes 1`)
  expect(stderr).toContain(`us=${us.peer} --keyspace cat`)
  return { eu, us }
}

test('a drill changes nothing in production, and cannot be resumed while the original runs', async () => {
  const { eu, us } = await linkedWithBackup()
  const copy = await startCopy()
  await copy.run('delete lamp')
  await copy.run('put sofa 0')
  await eventually(copy.links).toContain('paused by a restore')
  for (const command of ['resume', 'create']) {
    const { stderr } = await dure(`link ${command} eu=${copy.peer} us=${us.peer} --keyspace cat`)
    expect(stderr).toContain(`still runs at ${eu.peer}`)
  }

  // Pausing and resuming takes longer than the copied cluster would need to start its link.
  await dure(`link pause eu=${eu.peer} us=${us.peer} --keyspace cat`)
  await us.run('put desk 5')
  await eventually(us.links).toContain('eu has paused the link')
  await eventually(eu.links).toContain('paused by an operator')
  expect(await eu.get('desk')).toBe('')
  await dure(`link resume eu=${eu.peer} us=${us.peer} --keyspace cat`)
  await eventually(() => eu.get('desk')).toBe('5')
  for (const live of [eu, us]) expect([await live.get('lamp'), await live.get('sofa')]).toEqual(['40', '900'])
}, 60_000)

test('a copy at the old address receives nothing, and catches up without overwriting when it is resumed', async () => {
  const { eu, us } = await linkedWithBackup()
  await eu.run('put lamp 41')
  await us.run('delete sofa')
  await eventually(async () => [await us.get('lamp'), await eu.get('sofa')]).toEqual(['41', ''])
  await Promise.all([eu.stop(), us.stop()])
  const [copy, live] = [await startCopy({ peer: eu.peer }), await start('us', { peer: us.peer })]
  await live.run('put desk 5')
  await copy.run('put chair 7')
  await eventually(live.links).toContain('is a restored copy')
  expect(await copy.get('desk')).toBe('')

  const { stderr } = await dure(`link resume eu=${copy.peer} us=${live.peer} --keyspace cat`)
  expect(stderr).toContain('eu was restored, so all keys are compared again')
  for (const side of [copy, live])
    await eventually(() => Promise.all(['lamp', 'sofa', 'desk', 'chair'].map(side.get))).toEqual([
      '41',
      '',
      '5',
      '7',
    ])
}, 60_000)

test('dure copy moves a linked cluster into a new one, whose link is resumed', async () => {
  const { eu, us } = await linked()
  const { stdout } = await dure(`copy --from http://${eu.http} --to ${root}/copy --nodes 1 --json`)
  expect(JSON.parse(stdout).paused).toMatchObject([{ kind: 'link' }])
  await eu.stop()
  await us.run('put desk 5')
  const copy = await startCopy()
  await copy.run('delete lamp')
  expect(await dure(`link resume eu=${copy.peer} us=${us.peer} --keyspace cat`)).toMatchObject({ code: 0 })
  for (const side of [copy, us])
    await eventually(() => Promise.all(['lamp', 'sofa', 'desk'].map(side.get))).toEqual(['', '900', '5'])
}, 60_000)

test('dure copy keeps the users of a secured cluster, with their tokens and roles', async () => {
  const certificates = join(root, 'certificates')
  await dure(`certificates create --nodes 1 --out ${certificates}`)
  const source = await start('eu', { certificates })
  const token = (await source.run('user add ann --role reader:cat/*')).stdout.trim()
  const removed = (await source.run('user add bob --role reader:cat/*')).stdout.trim()
  await source.run('user remove bob')
  await source.run('put lamp 40')
  const { stderr } = await dure(
    `copy --from https://${source.http} --to ${root}/copy --nodes 1 --certificates ${certificates}`,
  )
  expect(stderr).toContain('verified')
  await source.stop()
  const copy = await startCopy({ certificates })
  const tls = { ca: readFileSync(join(certificates, 'authority.crt'), 'utf8') }
  const as = async (token: string, use: (cat: Keyspace<unknown>) => Promise<unknown>) => {
    await using client = await open({ connect: [copy.peer], tls, token })
    return await use(client.keyspace('cat'))
  }
  expect(await as(token, (cat) => cat.get('lamp'))).toMatchObject({ value: 40 })
  await expect(as(token, (cat) => cat.put('lamp', 0))).rejects.toMatchObject({ code: 'forbidden' })
  await expect(as(removed, (cat) => cat.get('lamp'))).rejects.toThrow('the token of bob is unknown')
}, 60_000)

test('secured clusters are linked with tokens that appear in no list, log or backup', async () => {
  const secured = async (name: string) => {
    const certificates = join(root, `${name}-certificates`)
    await dure(`certificates create --nodes 1 --out ${certificates}`)
    return { name, certificates, ...(await start(name, { certificates })) }
  }
  const [eu, us] = [await secured('eu'), await secured('us')]
  const tokens: string[] = []
  const admit = async (host: typeof eu, guest: typeof eu, user: string, role: string) => {
    const token = (await host.run(`user add ${user} --role ${role}`)).stdout.trim()
    const path = join(guest.certificates, 'links', host.name)
    mkdirSync(path, { recursive: true })
    copyFileSync(join(host.certificates, 'authority.crt'), join(path, 'authority.crt'))
    writeFileSync(join(path, 'token'), `${token}\n`)
    tokens.push(token)
  }
  const certificates = `--certificates-of eu=${eu.certificates} --certificates-of us=${us.certificates}`
  expect(await dure(`link create eu=${eu.peer} us=${us.peer} --keyspace cat ${certificates}`)).toMatchObject({
    code: 0,
  })
  await eu.run('put lamp 40 --ttl 1h')
  await us.run('put sofa 900')
  await eventually(eu.links).toContain(join(eu.certificates, 'links', 'us'))
  await admit(us, eu, 'writer', 'writer:cat/*')
  await eventually(eu.links).toContain('linker:cat')
  await admit(us, eu, 'link-eu', 'linker:cat')
  await admit(eu, us, 'link-us', 'linker:cat')
  await eventually(async () => [await us.get('lamp'), await eu.get('sofa')]).toEqual(['40', '900'])

  await dure(`backup ${root}/eu.dure --http ${eu.http} --certificates ${eu.certificates}`)
  const shown = [
    logged,
    (await eu.run('link list --json')).stdout,
    readFileSync(`${root}/eu.dure`, 'latin1'),
  ].join()
  for (const token of tokens) expect(shown).not.toContain(token)
}, 90_000)

test('a new link fills a cleared keyspace again, instead of clearing the other cluster', async () => {
  const { eu, us } = await linked()
  const pair = `eu=${eu.peer} us=${us.peer}`
  expect((await dure(`link remove ${pair} --keyspace typo`)).stderr).toContain('no such link')
  await dure(`link remove ${pair} --keyspace cat`)
  await using client = await open({ connect: [us.peer] })
  await client.clearKeyspace('cat')
  await dure(`link create ${pair} --keyspace cat`)
  await eventually(async () => [await eu.get('lamp'), await us.get('lamp')]).toEqual(['40', '40'])

  await dure(`link create ${pair} --keyspace later`)
  await client.createKeyspace('later', { copies: 1, write: 1, read: 1 })
  await eventually(us.links).toContain('is not replicated')
})

test('link create refuses a self-link and swapped names, and warns of mixed conflict rules', async () => {
  const { eu, us } = await linked()
  const ap = await start('ap')
  const create = async (line: string) => (await dure(`link create ${line} --keyspace cat`)).stderr
  expect(await create(`a=${ap.peer} b=${ap.peer}`)).toContain('are the same cluster')
  expect(await ap.links()).toBe('')
  expect(await create(`us=${eu.peer} eu=${us.peer}`)).toContain('already replicates cat as eu')
  expect(await create(`eu=${eu.peer} ap=${ap.peer} --conflicts prefer:eu`)).toContain('eu and us uses newest')
  for (const line of [`eu=${eu.peer} us=${us.peer} --conflicts prefer:eu`, `us=${us.peer} ap=${ap.peer}`])
    expect(await create(line)).toMatch(/^done.*\n$/)
}, 60_000)
