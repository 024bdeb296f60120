import { describe, expect, test } from 'vitest'
import type { Message } from '../protocol/message.ts'
import { maelstromWorkloads } from '../workloads/catalogue.ts'
import type { ProgramNode } from './program-node.ts'
import { programs } from './programs/catalogue.ts'
import { withRepeatedFinalReads } from './repeated-final-reads.ts'
import { stagedTest } from './staged-test.ts'
import { programOf, type ThreadProgram } from './thread-launcher.ts'

const options = { nodeCount: 2, workers: 4, timeLimitMs: 500, settleMs: 1_000 }

describe.for(maelstromWorkloads.filter(({ readsEachNode }) => readsEachNode))(
  'repeated final reads of $name',
  (plain) => {
    function run(program: ThreadProgram) {
      const { workload, hooks } = withRepeatedFinalReads(plain)
      return stagedTest(program, { ...options, workload }, hooks)
    }

    /** The correct program, which gets a message only when `intercept` delivers it. */
    const intercepted = (intercept: (message: Message, deliver: () => void, node: ProgramNode) => void) =>
      programOf((node) => {
        programs[plain.name]!(node, false)
        const receive = node.receive.bind(node)
        node.receive = (line) => intercept(JSON.parse(line), () => receive(line), node)
      })

    test('accept nodes that converge after the first round', async () => {
      const slow = intercepted(({ src }, deliver, node) =>
        node.ids.includes(src) ? node.world.timer(5_000, deliver) : deliver(),
      )
      expect((await stagedTest(slow, { ...options, workload: plain })).verdict).toBe('invalid')
      expect((await run(slow)).verdict).toBe('valid')
    })

    test('detect one lost write that a second run would not show', async () => {
      let hasLost = false
      const lossy = intercepted(({ src, body }, deliver, node) => {
        const isWrite = body.type === 'broadcast' || (body.type === 'add' && body.delta !== 0)
        if (hasLost || !isWrite) return deliver()
        hasLost = true
        node.send(src, { type: `${body.type}_ok`, in_reply_to: body.msg_id })
      })
      const { verdict, result } = await run(lossy)
      expect(verdict).toBe('invalid')
      expect(result.anomalies[0]!.name).toMatch(/^(missing-element|wrong-sum)$/)
      expect((await run(lossy)).verdict).toBe('valid')
    })

    test('do not accept a node that responds to no read', async () => {
      const silent = intercepted(({ body }, deliver, node) => {
        if (node.id !== 'n2' || body.type !== 'read') deliver()
      })
      const { verdict, summary } = await run(silent)
      expect([verdict, summary]).toEqual(['unknown', expect.stringContaining('n2 is not known')])
    })
  },
)
