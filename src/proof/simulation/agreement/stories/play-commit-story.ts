import { type NodeId, nodeId } from '../../../../foundation/ids.ts'
import { Coordinator } from '../../../../protocols/commit/coordinator.ts'
import {
  type CommitMessage,
  type CommitSaved,
  type Decision,
  isDecision,
  type Stage,
} from '../../../../protocols/commit/message.ts'
import { Participant } from '../../../../protocols/commit/participant.ts'
import type { Core } from '../../../../protocols/core.ts'
import type { Story } from '../../../../protocols/story/story.ts'
import { Simulation } from '../../../../runtime/simulated/simulation.ts'
import { hostCore } from '../host-core.ts'
import { narrateCommit } from './narrations/narrate-commit.ts'
import { words } from './narrations/words.ts'
import { StoryRecorder } from './story-recorder.ts'
import { constantDelayNetwork, injectFault, type StoryOptions } from './story-setup.ts'

/** The time at which the coordinator crashes: after all participants have voted, and before their votes reach it. */
const DIES_AT_MS = 15
/**
 * The time at which the network is partitioned: just after the coordinator has sent the result of the vote to all
 * participants.
 */
const SPLITS_AT_MS = 25
const FAULT_LASTS_MS = 1_000

/** Simulates one transaction that node 1 coordinates, with the fault injected at the worst moment. */
export function playCommitStory(phases: 2 | 3, { seed, nodes, fault }: StoryOptions): Story {
  const world = new Simulation({ seed, faults: constantDelayNetwork })
  const ids = Array.from({ length: nodes }, (_, i) => nodeId(i + 1))
  const [coordinator, ...participants] = ids as [NodeId, ...NodeId[]]
  const scribe = new StoryRecorder<CommitMessage>({ nodes: ids, liars: [] }, narrateCommit)
  const stages = new Map<NodeId, Stage>()
  const options = { phases, roundTripMs: 30 }
  const processes = new Map(
    ids.map((self) => {
      const process = world.spawn(`node ${self}`, { nodeId: self })
      hostCore<CommitMessage, CommitSaved, Core<CommitMessage, CommitSaved>>(process, {
        make: (saved) =>
          self === coordinator
            ? new Coordinator(participants, options, saved)
            : new Participant({ ...options, self, coordinator, participants, canCommit: true }, saved),
        onReceived: (from, message) => scribe.heard(world.nowMs, [from, self], message),
        onSaved({ stage }) {
          stages.set(self, stage)
          scribe.has(
            world.nowMs,
            self,
            stage === 'working' ? [] : [stage],
            isDecision(stage) ? decided[stage] : undefined,
          )
        },
      })
      return [self, process] as const
    }),
  )
  const isOver = () => ids.every((id) => isDecision(stages.get(id) ?? 'working'))
  if (fault !== 'no-fault') {
    world.run({ untilMs: fault === 'leader-dies' ? DIES_AT_MS : SPLITS_AT_MS })
    const news = words(
      'WHO, the coordinator, crashed before it received the votes.',
      '코디네이터인 WHO가 투표 결과를 받기 전에 죽었습니다.',
    )
    const mend = injectFault(world, scribe, { fault, leader: coordinator, processes, news })
    world.run({ untilMs: FAULT_LASTS_MS })
    mend.now()
  }
  world.runUntil(isOver, { withinMs: 10 * FAULT_LASTS_MS })
  const isAgreed = new Set(stages.values()).size === 1
  return {
    liars: [],
    steps: scribe.steps(),
    isAgreed,
    end: isAgreed
      ? words('All nodes reached the same decision.', '모든 노드가 같은 결정을 내렸습니다.')
      : words(
          'The nodes disagree: some committed, and others aborted.',
          '일부 노드는 커밋하고 일부는 중단해 합의가 깨졌습니다.',
        ),
  }
}

const decided: Readonly<Record<Decision, ReturnType<typeof words>>> = {
  committed: words('WHO committed.', 'WHO가 커밋했습니다.'),
  aborted: words('WHO aborted.', 'WHO가 중단했습니다.'),
}
