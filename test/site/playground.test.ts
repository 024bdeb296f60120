import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { InvalidLink, readLink, writeLink } from '../../docs/.vitepress/figures/playground/link.ts'
import { type Frame, recordRun } from '../../docs/.vitepress/figures/playground/record-run.ts'
import {
  crash,
  presetOf,
  presetsOf,
  type Scenario,
  withAction,
  withLiars,
} from '../../docs/.vitepress/figures/playground/scenario.ts'
import { labelsIn, presetLabel, sentences } from '../../docs/.vitepress/figures/playground/text.ts'
import { nodeId } from '../../src/foundation/ids.ts'
import { playStory } from '../../src/proof/simulation/agreement/stories/catalogue.ts'
import type { StoryAction } from '../../src/proof/simulation/agreement/stories/story-cluster.ts'
import { protocolNames } from '../../src/protocols/story/protocol-names.ts'
import { faultsOf, type Words } from '../../src/protocols/story/story.ts'
import { isLong } from '../support/size.ts'
import { checkNarration } from './playground-oracle.ts'
import { randomScenarios } from './playground-runs.ts'

const endOf = (scenario: Scenario): Frame => recordRun(scenario).at(-1)!
const continued = (scenario: Scenario, ...actions: StoryAction[]): Scenario =>
  actions.reduce((before, action) => withAction(before, endOf(before), action), scenario)

function expectKorean(text: string): void {
  expect(text).toMatch(/[가-힣]/)
  expect(text).not.toMatch(/[a-z]{3}/i)
}

test.for(protocolNames)('every preset of %s has the sentences and the verdict of its story', (protocol) => {
  for (const fault of faultsOf(protocol)) {
    const { steps, end, isAgreed } = playStory({ protocol, fault })
    const frames = recordRun(presetOf(protocol, fault))
    const narrated = frames.slice(1, -1).filter(({ said }) => !said.en.startsWith('A client'))
    expect(narrated.map(({ said }) => said)).toEqual(steps.map(({ said }) => said))
    expect(frames.at(-1)!.verdict).toEqual({ tone: isAgreed ? 'good' : 'bad', said: end })
    expectKorean(presetLabel(protocol, fault).ko)
  }
})

test('two-phase commit blocks until its coordinator restarts', () => {
  const preset = presetOf('two-phase', 'no-fault')
  const blocked = withAction(preset, recordRun(preset)[2]!, crash(nodeId(1)))
  expect(endOf(blocked).verdict.tone).toBe('warn')
  expect(endOf(continued(blocked, { type: 'restart', node: nodeId(1) })).verdict.tone).toBe('good')
})

test('Raft decides nothing without a majority, and continues when it has one again', () => {
  const crashes = [2, 3, 4].map(nodeId).map(crash)
  const stuck = continued(presetOf('raft', 'no-fault'), ...crashes, { type: 'propose', value: 'B' })
  const decidedBy = (scenario: Scenario) =>
    endOf(scenario).nodes.filter(({ entries }) =>
      entries.some(({ value, isDecided }) => value === 'B' && isDecided),
    )
  expect(decidedBy(stuck)).toEqual([])
  expect(decidedBy(continued(stuck, { type: 'restart', node: nodeId(2) }))).toHaveLength(3)
})

test('a leader in the minority stores a value, but does not decide it', () => {
  const frames = recordRun(presetOf('raft', 'network-splits'))
  const sent = frames.find(({ said }) => said.en.startsWith('Node 1 sent “B”'))!
  expect(sent.said.en).toBe(
    'Node 1 sent “B” (index 3) to all others. This does not reach nodes 3, 4 and 5 (partitioned).',
  )
  expect(sent.nodes[0]!.entries.at(-1)).toMatchObject({ value: 'B', term: 1, isDecided: false })
  expect(sent.lost.map(({ route }) => route[1])).toEqual([3, 4, 5])
  expect(sent.inFlight.map(({ route }) => route)).toEqual([[1, 2]])
})

test('a disagreement is still reported after a node has forgotten its decisions', () => {
  const node = nodeId(3)
  const forgotten = continued(
    presetOf('pbft', 'two-lie'),
    { type: 'partition', apart: [node] },
    crash(node),
    { type: 'restart', node },
  )
  expect(endOf(forgotten).verdict.said.en).toBe('The honest nodes disagree: their logs differ.')
})

test('a missed Paxos slot is shown as a gap, which the next leader fills with a no-op', () => {
  const { scenario } = readLink(
    'protocol=paxos&preset=no-fault&keep=1&do=partition.1.303002&do=propose.B.303003' +
      '&do=partition..303004&do=propose.C.303005&do=crash.1.323006',
  )
  const frames = recordRun(scenario)
  const accepted = frames.find(({ nodes }) => nodes[1]!.entries.length === 3)!
  expect(accepted.nodes[1]!.entries.map(({ value }) => value)).toEqual(['A', undefined, 'C'])
  const filled = frames.find(({ said }) => said.en.includes('a no-op for slot 2'))
  expect(filled?.said.ko).toContain('슬롯 2의 빈 엔트리')
})

const toldIn = (link: string): string =>
  recordRun(readLink(link).scenario)
    .map(({ said }) => said.en)
    .join('\n')

test.for([
  [
    'protocol=two-phase&preset=no-fault&keep=0&do=crash.3.1',
    /from node 1 to node 3 was lost.*a vote missing/s,
  ],
  ['preset=split-vote', /was dropped.*term 1 are split 2:2.*became the leader of term 2/s],
  ['preset=lost-write', /to node 1 alone.*Node 1 stepped down.*Nodes 1 and 2 overwrote “A” \(index 2\)/s],
  [
    'preset=no-fault',
    /asks for pre-votes.*requested pre-votes.*will first append a no-op.*became the leader/s,
  ],
  [
    'preset=no-fault&keep=1&do=timeout.3.390000',
    /Node 3 timed out.*refused a pre-vote.*Node 3 returned to the follower role/s,
  ],
  ['preset=no-fault&keep=1&do=send.3B.390000', /“B” to node 3 in vain/],
  ['preset=network-splits', /leads now\. An old leader may not know/],
  ['protocol=zab&preset=network-splits', /leads now\. An old leader may not know/],
  ['preset=no-fault&do=drop.999.5', /no longer in flight/],
  ['protocol=pbft&preset=two-lie&liars=34', /Nodes 3 and 4 \(Byzantine\) lied to node 1/],
] as const)('the run ?%s explains itself', ([link, expected]) => {
  expect(toldIn(link)).toMatch(expected)
})

test('a value that a follower has refused is not reported as lost', () => {
  const frames = recordRun(readLink('preset=no-fault&keep=1&do=send.3B.390000').scenario)
  expect(frames.at(-1)!.verdict.said.en).not.toContain('lost')
})

test('a value that only the minority stored is reported as lost', () => {
  expect(endOf(presetOf('raft', 'lost-write')).verdict.said.en).toBe(
    'All nodes have the same log. Never committed, and lost: “A”.',
  )
})

test.for([2, 3, 4, 5])('Paxos does not survive the lies of its follower %i, and PBFT does', (node) => {
  expect(endOf(withLiars('paxos', [nodeId(node)])).verdict.tone).toBe('bad')
  if (node < 5)
    expect(endOf(withLiars('pbft', [nodeId(node)])).verdict.said.en).toBe(
      'All honest nodes have the same log.',
    )
})

test('too many Byzantine nodes do not pass for safe, even if their lies fail', () => {
  expect(endOf(withLiars('pbft', [nodeId(3), nodeId(4)])).verdict.said.en).toContain('does not guarantee it')
})

test('an election timer runs down, and restarts when the leader is heard', () => {
  const frames = recordRun(presetOf('raft', 'leader-dies'))
  const timedOut = frames.find(({ said }) => said.en.startsWith('Node 1 timed out'))!
  const [first, second] = frames[0]!.nodes.map(({ timeoutInMs }) => timeoutInMs!)
  expect(Math.abs(first! - timedOut.atUs / 1_000)).toBeLessThan(2)
  expect(Math.abs(second! - first! - timedOut.nodes[1]!.timeoutInMs!)).toBeLessThan(2)
  const [leader, ...followers] = frames.find(({ said }) => said.en.includes('marked “A”'))!.nodes
  expect(leader).toMatchObject({ role: 'leader', timeoutInMs: undefined })
  for (const { timeoutInMs } of followers) expect(timeoutInMs).toBeGreaterThanOrEqual(200)
})

test.for(protocolNames)('every sentence of every preset of %s is true', (protocol) => {
  for (const preset of presetsOf(protocol))
    expect(checkNarration(presetOf(protocol, preset)), preset).toEqual([])
})

test.for(protocolNames)(
  'random actions on %s keep the past, are narrated truly, and fit in a link',
  (protocol) => {
    for (let seed = 1; seed <= (isLong ? 100 : 3); seed++) {
      for (const { scenario, frames, before, step } of randomScenarios(protocol, seed)) {
        const link = writeLink(scenario, step)
        expect(readLink(link)).toEqual({ scenario, step })
        const past = before
          .slice(0, -1)
          .slice(0, step + 1)
          .map(({ said }) => said.en)
        expect(
          frames.slice(0, past.length).map(({ said }) => said.en),
          link,
        ).toEqual(past)
        expect(frames.find(({ performed }) => performed > before[step]!.performed)!.said.en, link).toMatch(
          /client|crashed|restarted|partition|timer|dropped|no longer in flight/,
        )
        expect(checkNarration(scenario), link).toEqual([])
        const { verdict } = frames.at(-1)!
        const mayDisagree =
          protocol === 'three-phase' || scenario.liars.length > (protocol === 'pbft' ? 1 : 0)
        if (!mayDisagree) expect(verdict.tone, link).not.toBe('bad')
        for (const { said } of [...frames, verdict]) expectKorean(said.ko)
      }
    }
  },
)

test.for([
  ['protocol=gossip', 'protocol'],
  ['preset=one-lies', 'preset'],
  ['liars=1', 'liars'],
  ['protocol=pbft&liars=5', 'liars'],
  ['step=-1', 'step'],
  ['keep=9&do=crash.1.5', 'keep'],
  ['keep=1', 'do'],
  ['do=crash.1', 'do'],
  ['do=crash.6.5', 'do'],
  ['do=crash.1.9&do=restart.1.5', 'do'],
  ['do=crash.1.999999999999', 'do'],
  ['do=partition.12345.5', 'do'],
  ['protocol=two-phase&do=propose.A.5', 'do'],
  ['protocol=zab&do=timeout.1.5', 'do'],
  ['protocol=zab&preset=split-vote', 'preset'],
  ['do=timeout.12.5', 'do'],
  ['do=send.1.5', 'do'],
  ['do=send.6A.5', 'do'],
  ['do=drop.x.5', 'do'],
])('the link ?%s is rejected for its parameter %s', ([query, parameter]) => {
  expect(() => readLink(query!)).toThrow(new InvalidLink(parameter))
})

test('every label and sentence of the playground is translated', () => {
  const textsOf = (value: unknown): string[] =>
    typeof value === 'string'
      ? [value]
      : typeof value === 'function'
        ? [value(1)]
        : Object.values(value!).flatMap(textsOf)
  expect(textsOf(labelsIn.ko)).toHaveLength(textsOf(labelsIn.en).length)
  for (const text of textsOf(labelsIn.ko)) expectKorean(text)
  const { proposed, waiting, failed, lostValues, ...plain } = sentences
  const all: Words[] = [
    proposed('A'),
    waiting({ en: '', ko: '' }),
    failed(''),
    lostValues({ en: '', ko: '' }, ['A']),
    ...Object.values(plain),
  ]
  for (const { ko } of all) expectKorean(ko.replace('WHO', ''))
})

test('every sentence of the narrations is translated, even if no preset reaches it', () => {
  const folder = join(import.meta.dirname, '../../src/proof/simulation/agreement/stories')
  const source = globSync(['narrations/narrate-*.ts', '*-cluster.ts'], { cwd: folder })
    .map((file) => readFileSync(join(folder, file), 'utf8'))
    .join('')
  const calls = [...source.matchAll(/\bwords\(\s*(['`]).*?\1,\s*(['`])(.*?)\2/g)]
  expect(calls).toHaveLength(source.match(/\bwords\(/g)!.length)
  for (const [, , , korean] of calls) expectKorean(korean!.replace(/WHOM?|WHAT|\$\{.*?\}/g, ''))
})
