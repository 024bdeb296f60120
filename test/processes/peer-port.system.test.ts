import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { connectRemote } from '../../src/cluster/client/remote/connect-remote.ts'
import { encodeCommand } from '../../src/cluster/wire/command/codec.ts'
import { ChangeBatch } from '../../src/cluster/wire/envelope/change-batch.ts'
import type { Envelope, Request, RequestEnvelope } from '../../src/cluster/wire/envelope/envelope.ts'
import { readEnvelopes } from '../../src/cluster/wire/envelope/envelope-reader.ts'
import { EnvelopeWriter } from '../../src/cluster/wire/envelope/envelope-writer.ts'
import { tcpFraming } from '../../src/cluster/wire/frame/tcp-framing.ts'
import { open } from '../../src/entries/index.ts'
import { utf8 } from '../../src/foundation/bytes.ts'
import { tokenOf } from '../../src/foundation/caller.ts'
import { groupId, leaseId, logIndex, nodeId, term } from '../../src/foundation/ids.ts'
import { freePorts } from '../../src/proof/clusters/free-ports.ts'
import { writing } from '../../src/proof/simulation/scenarios/testing/ask.ts'
import { createNodeRuntime } from '../../src/runtime/node/node-runtime.ts'
import { createLog } from '../../src/server/log/log.ts'
import { parseNodeArguments } from '../../src/server/process/node-arguments.ts'
import { type RunningNode, runNode } from '../../src/server/process/run-node.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

// The table of all requests and commands is in `access/authorizer.test.ts`. These tests send what Dure's client never sends.

const directory = temporaryDirectory('peer-port')
const tokens = new Map([['stranger', tokenOf('nobody', 'a'.repeat(43))]])
const FIRST = groupId(0)
const PARTITION = groupId(1)
let node: RunningNode
let address: string

beforeAll(async () => {
  const [http, peer] = (await freePorts(2)) as [number, number]
  address = `127.0.0.1:${peer}`
  const line = `--node-id 1 --cluster-id shop --members 1=${address} --http 127.0.0.1:${http} --initialize --found`
  const given = parseNodeArguments([...line.split(' '), '--directory', directory])
  node = await runNode(given, createLog({ level: 'error' }), (reason) => {
    throw reason
  })
  await using dure = await open({ connect: [address] })
  await dure.createKeyspace('split', { split: 'range', at: ['m'] })
  await dure.createKeyspace('leaderless', { copies: 1, write: 1, read: 1 })
  for (const name of ['plain', 'split', 'leaderless']) await dure.keyspace(name).put('alice', 'secret')
  const roles = {
    reader: 'reader:*',
    elsewhere: 'writer:other/*',
    writer: 'writer:split/*',
    boss: 'administrator',
  }
  for (const [name, role] of Object.entries(roles)) {
    const line = ['--connect', address, 'user', 'add', name, '--role', role]
    tokens.set(name, (await runInProcess(line, { connect: connectRemote })).stdout.trim())
  }
})
afterAll(() => node.stop())

const asking = (request: Request, group = FIRST): RequestEnvelope => ({
  type: 'request',
  id: 1,
  group,
  timeoutMs: 10_000,
  hops: 0,
  request,
})

/** Sends envelopes over a new connection, and returns the first message received. */
async function exchange(name: string, ...envelopes: readonly Envelope[]): Promise<readonly Envelope[]> {
  const token = tokens.get(name)
  // Without a token, the test would have administrator rights.
  expect(token).toMatch(/^dure_/)
  const runtime = await createNodeRuntime({
    directory,
    network: { framing: tcpFraming, clusterId: '', token },
  })
  onTestFinished(() => runtime.close())
  const { network } = runtime
  const writer = new EnvelopeWriter()
  for (const envelope of envelopes) writer.add(envelope)
  return new Promise((resolve) => {
    network.onMessage((_, message) => {
      const found: Envelope[] = []
      readEnvelopes(message.slice(), (envelope) => void found.push(envelope))
      resolve(found)
    })
    network.send(network.connect(address), writer.take())
  })
}

const refused = [{ type: 'response', response: { code: 'forbidden', outcome: 'failed' } }]
const write = writing(utf8('plain\0alice'), utf8('1'))
const [from, to] = [nodeId(2), nodeId(1)]

const others: {
  readonly [Type in Exclude<Envelope['type'], 'request'>]: Envelope & { readonly type: Type }
} = {
  raft: {
    type: 'raft',
    group: FIRST,
    message: { type: 'heartbeat-response', from, to, term: term(99), readContext: 0 },
  },
  'coalesced-heartbeat': {
    type: 'coalesced-heartbeat',
    list: 7,
    quiescent: [{ group: PARTITION, term: term(99), index: logIndex(1) }],
  },
  'coalesced-heartbeat-response': { type: 'coalesced-heartbeat-response', list: 0 },
  response: { type: 'response', id: 1, response: { status: 'done' } },
  watch: { type: 'watch', group: FIRST, id: 1, allowedBytes: 1_000 },
  changes: {
    type: 'changes',
    watches: [{ id: 1, sequence: 1 }],
    batch: new ChangeBatch([], { index: logIndex(1), ordinal: 0 }),
  },
}

describe.each(['stranger', 'reader', 'elsewhere'])('the peer port, asked by the %s', (name) => {
  test('ignores every envelope that is not a request', async () => {
    expect(await exchange(name, ...Object.values(others), asking(write))).toMatchObject(refused)
    const [answer] = await exchange('boss', asking({ kind: 'status' }))
    const json = answer?.type === 'response' && 'json' in answer.response ? answer.response.json : '{}'
    expect(JSON.parse(json).term).toBeLessThan(99)
  })

  test('refuses a request that claims to be forwarded for another user', async () => {
    const caller = { name: 'boss', admittedAt: 2 ** 40 }
    expect(await exchange(name, { ...asking(write), hops: 1, caller })).toMatchObject(refused)
  })

  test('refuses to resolve a cross-partition transaction in a leaderless keyspace', async () => {
    const changes = JSON.stringify({ kind: 'abort', home: 1, secret: 's' })
    const request = { kind: 'keyspace', action: 'resolve', name: 'leaderless', key: '', changes } as const
    expect(await exchange(name, asking(request))).toMatchObject(refused)
  })

  test('does not end the lease of another user in a partition', async () => {
    await using dure = await open({ connect: [address], token: tokens.get('writer')! })
    const split = dure.keyspace('split')
    const lease = await dure.lease({ ttlMs: 60_000 })
    await split.put('held', 1, { lease })
    // The lease id as its holder sees it, and as it is stored in the log.
    for (const number of [Number(lease.id), lease.token]) {
      const command = encodeCommand({ kind: 'end-lease', logTimeMs: 0, lease: leaseId(number) })
      await exchange(name, asking({ kind: 'command', command }, PARTITION))
    }
    expect((await split.get('held')).exists).toBe(true)
    await lease.release()
    expect((await split.get('held')).exists).toBe(false)
  })
})

// The range ends within the rows that every user may read.
describe('a range that ends before it begins', () => {
  test.each([
    ['plain', FIRST],
    ['split', PARTITION],
    ['leaderless', FIRST],
  ])('shows a user no rows of the keyspace %s', async (name, group) => {
    for (const start of [{ from: utf8(`${name}\0`) }, { from: utf8(`${name}\0z`), reverse: true as const }]) {
      const range = { ...start, to: utf8('+keyspace\0') }
      const request = { kind: 'range', ...range, limit: 9, consistency: 'eventual', snapshot: 0 } as const
      expect(await exchange('elsewhere', asking(request, group))).toMatchObject([{ response: { rows: [] } }])
    }
  })

  test('does not let a user pause a partition that it may not read', async () => {
    const changes = JSON.stringify({ from: 'split\0', to: '+keyspace\0', reader: 1, pauseMs: 1_000 })
    const request = { kind: 'keyspace', action: 'snapshot', name: '', key: '', changes } as const
    expect(await exchange('elsewhere', asking(request, PARTITION))).toMatchObject(refused)
  })
})
