import { calmFaults, type Drill } from './drill.ts'

const TRANSFERS = 6
/**
 * The maximum delay of a vote message, in election timeouts. With 2, a vote can arrive up to two elections after the
 * one in which it was cast.
 */
const DELAY_TIMEOUTS_MAX = 2
const BETWEEN_TIMEOUTS = 6
const RECOVER_MS_MAX = 10_000

/**
 * Tests that a vote from an earlier term is not counted. Each vote and vote request gets its own delay, which can
 * exceed an election timeout. An old vote can then arrive in a later term, before that term's vote requests do.
 */
export const delayedVotes: Drill = {
  name: 'votes are on their way for longer than an election',
  fault: 'reorder',
  faults: calmFaults,
  run({ world, cluster, random, electionTimeoutMs, isCalm, messages, leader, require, ...stage }) {
    const delays = random.fork('delays')
    const holdBack = (): void =>
      messages.slowDown((_from, _to, message) => {
        const isVote = message.type === 'vote-request' || message.type === 'vote-response'
        return isVote && !message.preVote ? delays.between(0, DELAY_TIMEOUTS_MAX) * electionTimeoutMs : 0
      })
    for (let i = 0; i < TRANSFERS; i++) {
      const from = leader()
      const to = random.pick(cluster.nodes.filter((node) => node !== from))
      world.run({ untilMs: world.nowMs + electionTimeoutMs })
      if (!isCalm) holdBack()
      world.note(`${from.process.name} hands over to ${to.process.name}`)
      from.node!.groups[0]!.transferLeadership(to.id)
      world.run({ untilMs: world.nowMs + BETWEEN_TIMEOUTS * electionTimeoutMs })
      messages.slowDown(undefined)
    }
    const before = stage.acknowledged()
    const serves = world.runUntil(() => stage.acknowledged() > before, { withinMs: RECOVER_MS_MAX })
    require(serves, 'votes arrive in time again, but no request is served')
  },
}
