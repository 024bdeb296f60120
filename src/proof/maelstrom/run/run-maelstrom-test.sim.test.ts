import { describe, expect, it, test } from 'vitest'
import type { LogResult } from '../../verify/checks/log/check-log.ts'
import { programs } from '../testing/programs/catalogue.ts'
import { acknowledgedOf, countOf, stagedTest } from '../testing/staged-test.ts'
import { programOf, type ThreadProgram } from '../testing/thread-launcher.ts'
import { maelstromWorkloads } from '../workloads/catalogue.ts'
import { echo } from '../workloads/echo.ts'
import { kafka } from '../workloads/kafka.ts'
import { linKv } from '../workloads/lin-kv.ts'
import { broadcast } from '../workloads/sets.ts'
import { txnListAppend } from '../workloads/transactions.ts'

const partitions = { kinds: ['partition'], everyMs: 1_500, forMs: 1_500 } as const

test('there is a program for every workload', () => {
  expect(Object.keys(programs)).toEqual(maelstromWorkloads.map(({ name }) => name))
})

describe.for(maelstromWorkloads.map((workload) => ({ name: workload.name, workload })))(
  '$name',
  ({ name, workload }) => {
    const program = programs[name]!

    test('passes a correct program under network partitions', async () => {
      const { verdict, summary, result, calls, faults } = await stagedTest(programOf(program), {
        workload,
        faults: partitions,
      })
      expect(result.anomalies).toEqual([])
      expect([verdict, summary]).toEqual(['valid', result.summary])
      expect(acknowledgedOf(calls)).toBeGreaterThan(300)
      expect(faults.get('partition')).toBeGreaterThan(0)
    })

    test('detects an incorrect program', async () => {
      const { verdict, problems } = await stagedTest(programOf(program, true), {
        workload,
        faults: partitions,
      })
      expect(problems).toEqual([])
      expect(verdict).toBe('invalid')
    })
  },
)

describe('a program', () => {
  it('may call services and other nodes before it responds to init', async () => {
    const program = programOf((node, isWrong) => {
      programs.echo!(node, isWrong)
      node.on('hello', () => ({ type: 'hello_ok' }))
      node.on('init', async ({ body }) => {
        node.id = body.node_id as string
        await node.rpc('lin-kv', { type: 'write', key: node.id, value: 0 })
        for (const other of body.node_ids as string[]) await node.rpc(other, { type: 'hello' })
        return { type: 'init_ok' }
      })
    })
    const { verdict, problems } = await stagedTest(program, { workload: echo })
    expect([verdict, problems]).toEqual(['valid', []])
  })

  it('gets no client requests before it has responded to init, even after a restart', async () => {
    let [starts, early] = [0, 0]
    const program = programOf((node) => {
      let isReady = false
      node.on('init', async ({ body }) => {
        node.id = body.node_id as string
        starts++
        await new Promise<void>((resolve) => node.world.timer(300, resolve))
        isReady = true
        return { type: 'init_ok' }
      })
      node.on('echo', ({ body }) => {
        if (!isReady) early++
        return { type: 'echo_ok', echo: body.echo }
      })
    })
    const faults = { kinds: ['kill'] as const, everyMs: 1_000, forMs: 500 }
    await stagedTest(program, { workload: echo, timeoutMs: 100, faults })
    expect(starts).toBeGreaterThan(5)
    expect(early).toBe(0)
  })

  it.for([
    ['rejected', 'the same value', 'invalid', () => 0],
    ['accepted', 'a new value', 'valid', (count: number) => count],
  ] as const)('is %s if it assumes that seq-kv is fresh after a write of %s', async ([, , told, value]) => {
    const program = programOf((node) => {
      let count = 0
      for (const type of ['read', 'write', 'cas']) {
        node.on(type, async ({ body: { msg_id: _, ...body } }) => {
          await node.rpc('seq-kv', { type: 'write', key: `written by ${node.id}`, value: value(++count) })
          const { in_reply_to: __, ...answer } = await node.rpc('seq-kv', body)
          return answer
        })
      }
    })
    const { verdict, problems } = await stagedTest(program, { workload: linKv })
    expect([verdict, problems]).toEqual([told, []])
  })

  it('may forward a request with its original source, so that another node responds', async () => {
    let passedOn = 0
    const program: ThreadProgram = (runtime, write, name) => {
      const node = programOf(programs.echo!)(runtime, write)
      return {
        receive(line) {
          const message = JSON.parse(line)
          if (name === 'n1' || message.body.type === 'init') return node.receive(line)
          passedOn++
          write(JSON.stringify({ ...message, dest: 'n1' }))
        },
      }
    }
    const { verdict, problems, calls, messages } = await stagedTest(program, { workload: echo })
    expect([verdict, problems]).toEqual(['valid', []])
    expect(acknowledgedOf(calls)).toBe(countOf(calls))
    expect(passedOn).toBeGreaterThan(300)
    expect(messages.servers.sent).toBe(passedOn)
  })
})

/** A node that follows the protocol until its third request, and then misbehaves. */
const misbehaving =
  (misbehave: (write: (line: string) => void) => void): ThreadProgram =>
  (runtime, write) => {
    let asked = 0
    const node = programOf(programs.echo!)(runtime, write)
    return { receive: (line) => (++asked === 4 ? misbehave(write) : node.receive(line)) }
  }

const answer = (body: object) => (write: (line: string) => void) =>
  write(JSON.stringify({ src: 'n1', dest: 'c1', body: { in_reply_to: 3, ...body } }))

describe('a program that breaks the protocol', () => {
  it.for<[what: string, misbehave: (write: (line: string) => void) => void, told: RegExp]>([
    [
      'writes invalid JSON',
      (write) => write('listening on 8080'),
      /n1 wrote .* it is not JSON.*listening on 8080.*"src": "n1"/s,
    ],
    ['writes JSON that is not a message', (write) => write('[1]'), /it is not an object/],
    ['leaves out the destination', (write) => write('{"src":"n1","body":{}}'), /"dest" is not a string/],
    [
      'names a source that does not exist',
      (write) => write('{"src":"n2","dest":"c1","body":{}}'),
      /"src" is "n2", and no node or client has that name/,
    ],
    [
      'leaves the source of a request in its answer',
      (write) => write('{"src":"c1","dest":"n1","body":{"type":"echo_ok","in_reply_to":3}}'),
      /"src" is "c1", a client, and clients send no responses/,
    ],
    [
      'sends to an unknown destination',
      (write) => write('{"src":"n1","dest":"n9","body":{}}'),
      /to "n9", and no node or service has that name/,
    ],
    [
      'answers with another type',
      answer({ type: 'read_ok' }),
      /n1 sent an invalid response: .*"type".*asked.*"echo".*expected +\{"type": "echo_ok"/s,
    ],
    ['leaves out a required field', answer({ type: 'echo_ok' }), /"echo": it is missing/],
  ])('%s, is reported, and the test ends', async ([, misbehave, told]) => {
    const program = misbehaving(misbehave)
    const { verdict, problems, calls } = await stagedTest(program, {
      workload: echo,
      nodeCount: 1,
      workers: 1,
    })
    expect(verdict).toBe('invalid')
    expect(`${problems[0]!.message}\n${problems[0]!.details}`).toMatch(told)
    expect(countOf(calls)).toBeLessThan(10)
  })

  it.for<[what: string, change: (txn: readonly unknown[]) => unknown, told: RegExp]>([
    ['leaves steps out', (txn) => txn.slice(1), /Sent: \[.*\]; answered: /],
    ['answers nothing at all', () => [], /answered: it is missing/],
    ['adds steps', (txn) => [...txn, ['r', 0, null]], /Sent: there was none/],
    [
      'answers for another key',
      (txn) => txn.map((step) => (step as [string, number, unknown]).with(1, 99)),
      /each step/,
    ],
  ])('%s in a transaction, and gets the verdict invalid', async ([, change, told]) => {
    const program: ThreadProgram = (runtime, write) =>
      programOf(programs['txn-list-append']!)(runtime, (line) => {
        const message = JSON.parse(line)
        const { body } = message
        write(
          body.txn === undefined
            ? line
            : JSON.stringify({ ...message, body: { ...body, txn: change(body.txn) } }),
        )
      })
    const { verdict, problems } = await stagedTest(program, { workload: txnListAppend, nodeCount: 1 })
    expect([verdict, problems[0]?.kind]).toEqual(['invalid', 'wrong-answer'])
    expect(problems[0]!.message).toMatch(told)
  })

  it('never responds to init, and gets the verdict invalid', async () => {
    const { verdict, summary } = await stagedTest(() => ({ receive() {} }), { workload: echo })
    expect(verdict).toBe('invalid')
    expect(summary).toMatch(/n1 was not ready after its start: n1 did not answer within 20000 ms/)
  })
})

type LogMessage = readonly [offset: number, message: unknown]

/** A correct log program, except that its poll results are filtered. */
const polling =
  (shown: (key: string, messages: readonly LogMessage[]) => readonly LogMessage[]): ThreadProgram =>
  (runtime, write) =>
    programOf(programs.kafka!)(runtime, (line) => {
      const message = JSON.parse(line)
      const { body } = message
      if (body.type !== 'poll_ok') return write(line)
      const left = Object.entries<LogMessage[]>(body.msgs).map(([key, all]) => [key, shown(key, all)])
      write(JSON.stringify({ ...message, body: { ...body, msgs: Object.fromEntries(left) } }))
    })

describe('a test', () => {
  const proxy = programOf(programs['lin-kv']!)

  it('kills, pauses and delays nodes, and starts them again', async () => {
    const kinds = ['kill', 'pause', 'partition', 'packet'] as const
    const { verdict, faults, summary } = await stagedTest(proxy, {
      workload: linKv,
      timeLimitMs: 20_000,
      faults: { kinds, everyMs: 1_500, forMs: 1_500 },
    })
    expect([verdict, summary]).toEqual(['valid', 'The history is linearizable.'])
    for (const kind of kinds) expect(faults.get(kind), kind).toBeGreaterThan(2)
  })

  it('counts messages and calls', async () => {
    const { messages, calls, messagesPerCall } = await stagedTest(proxy, { workload: linKv })
    // Each call takes a request and a response between client and node, and another pair between node and service.
    // `init` adds two client messages for each of the 5 nodes.
    expect(messages.clients.sent).toBe(2 * countOf(calls) + 2 * 5)
    expect(messages.servers.sent).toBe(2 * countOf(calls))
    expect(messagesPerCall!.servers).toBe(2)
    const { read } = calls
    expect([read!.failed, read!.unknown]).toEqual([0, 0])
    expect(read!.latencyMs!.median).toBeGreaterThan(5)
  })

  it('checks the required availability', async () => {
    const asked = {
      workload: echo,
      timeoutMs: 200,
      faults: { kinds: ['kill'] as const, everyMs: 1_000, forMs: 1_000 },
    }
    const program = programOf(programs.echo!)
    const total = await stagedTest(program, { ...asked, availability: 1 })
    expect(total.verdict).toBe('invalid')
    expect(total.summary).toMatch(/% of the calls were acknowledged, and 100 % are required/)
    const half = await stagedTest(program, { ...asked, availability: total.availability.found - 0.01 })
    expect(half.verdict).toBe('valid')
  })

  it('produces the same history for the same seed', async () => {
    const run = (seed: number) =>
      stagedTest(proxy, { workload: linKv, seed, faults: partitions, timeLimitMs: 5_000 })
    const [first, again, other] = [await run(7), await run(7), await run(8)]
    expect(first.history).toEqual(again.history)
    expect(first.history).not.toEqual(other.history)
  })

  it('has the verdict unknown if a requested fault was never injected', async () => {
    const { verdict, summary } = await stagedTest(proxy, {
      workload: linKv,
      faults: { ...partitions, everyMs: 60_000 },
    })
    expect([verdict, summary]).toEqual([
      'unknown',
      'No fault of this kind was injected: partition. Run the test for longer.',
    ])
  })

  it('that is interrupted has the verdict unknown if messages had no time to spread', async () => {
    const interrupted = new AbortController()
    let calls = 0
    const { verdict, calls: made } = await stagedTest(
      programOf(programs.broadcast!),
      { workload: broadcast, latencyMs: 100 },
      {
        signal: interrupted.signal,
        onEvent: () => {
          if (++calls === 100) interrupted.abort()
        },
      },
    )
    expect(countOf(made)).toBeLessThan(70)
    expect(verdict).toBe('unknown')
  })

  it('does not report an anomaly in a log that is merely slow', async () => {
    const slow = polling((_key, messages) => messages.slice(0, 1))
    const run = (latencyMs: number) =>
      stagedTest(slow, { workload: kafka, latencyMs, timeoutMs: 3_000, crashClients: false })
    const enough = await run(60)
    expect([enough.verdict, enough.result.anomalies]).toEqual(['valid', []])
    const tooSlow = await run(200)
    expect(tooSlow.result.anomalies).toEqual([])
    expect([tooSlow.verdict, tooSlow.summary]).toEqual([
      'unknown',
      expect.stringMatching(/^The final state of the logs is not known/),
    ])
    expect((tooSlow.result as LogResult).statistics.unseen).toBeGreaterThan(0)
  })

  it('detects a log that never delivers its last messages', async () => {
    const hiding = polling((key, messages) =>
      key === '0' ? messages.filter(([offset]) => offset < 9) : messages,
    )
    const { verdict, result } = await stagedTest(hiding, { workload: kafka })
    expect([verdict, result.anomalies[0]?.name]).toEqual(['invalid', 'unseen-message'])
  })

  it('has the verdict unknown unless the final read succeeds on every node', async () => {
    const silent =
      (isSilent: (node: string) => boolean): ThreadProgram =>
      (runtime, write) => {
        const node = programOf(programs.broadcast!)(runtime, write)
        let isAwake = true
        runtime.timer(9_000, () => (isAwake = !isSilent(node.id)))
        return { receive: (line) => isAwake && node.receive(line) }
      }
    const one = await stagedTest(
      silent((node) => node === 'n5'),
      { workload: broadcast },
    )
    expect([one.verdict, one.summary]).toEqual([
      'unknown',
      'The final state of n5 is not known: no final read of it succeeded.',
    ])
    const all = await stagedTest(
      silent(() => true),
      { workload: broadcast },
    )
    expect(all.verdict).toBe('unknown')
  })
})
