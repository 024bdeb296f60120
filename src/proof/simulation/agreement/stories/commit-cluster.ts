import { AssertionError } from '../../../../foundation/assert.ts'
import type { NodeId } from '../../../../foundation/ids.ts'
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
import type { StoryFault, Words } from '../../../../protocols/story/story.ts'
import { hostCore } from '../host-core.ts'
import { narrateCommit } from './narrations/narrate-commit.ts'
import { words } from './narrations/words.ts'
import { StoryCluster, type StoryNodeState, type StoryOptions } from './story-cluster.ts'

/** The time at which the coordinator crashes: after all participants have voted, and before their votes reach it. */
const DIES_AT_MS = 15
/**
 * The time at which the network is partitioned: just after the coordinator has sent the result of the vote to all
 * participants.
 */
const SPLITS_AT_MS = 25
const FAULT_LASTS_MS = 1_000

/** The nodes of one transaction, which node 1 coordinates. It begins when they start. */
export class CommitCluster extends StoryCluster {
  readonly #stages = new Map<NodeId, Stage>()

  constructor(phases: 2 | 3, story: StoryOptions) {
    super(narrateCommit, story)
    const [coordinator, ...participants] = this.nodes as [NodeId, ...NodeId[]]
    const options = { phases, roundTripMs: 30 }
    for (const self of this.nodes) {
      let hasTimedOut = false
      hostCore<CommitMessage, CommitSaved, Core<CommitMessage, CommitSaved>>(this.world.member(self)!, {
        ...this.messageHooks(self),
        make: (saved) =>
          self === coordinator
            ? new Coordinator(participants, options, saved)
            : new Participant({ ...options, self, coordinator, participants, canCommit: true }, saved),
        onStepped: ({ type }) => {
          hasTimedOut = type === 'timeout'
        },
        onSaved: ({ stage }, before) => {
          this.#stages.set(self, stage)
          if (isDecision(stage)) this.observer.onDecided?.(self, 0, stage)
          this.recorder.has(self, stage === 'working' ? [] : [stage])
          if (!isDecision(stage)) return
          const timeouts = self === coordinator ? coordinatorTimeouts : participantTimeouts
          const reasoned = hasTimedOut ? timeouts[before?.stage ?? 'working'] : undefined
          this.recorder.tell(reasoned ?? decided[stage], self)
        },
      })
    }
  }

  /** Injects the fault at the worst moment. */
  play(fault: StoryFault): void {
    if (fault !== 'no-fault') {
      this.world.run({ untilMs: fault === 'leader-dies' ? DIES_AT_MS : SPLITS_AT_MS })
      const sentence = words(
        'WHO, the coordinator, crashed before it received the votes.',
        '코디네이터인 WHO가 투표를 받기 전에 다운되었습니다.',
      )
      const { repair } = this.injectFault(fault, this.nodes[0]!, sentence)
      this.world.run({ untilMs: FAULT_LASTS_MS })
      this.perform(repair)
    }
    this.world.runUntil(() => this.waiting().length === 0, { withinMs: 10 * FAULT_LASTS_MS })
  }

  waiting(): readonly NodeId[] {
    return this.nodes.filter((node) => !isDecision(this.#stageOf(node)))
  }

  isAgreed(): boolean {
    return new Set(this.#stages.values()).size === 1
  }

  verdict(isAgreed: boolean): Words {
    return isAgreed
      ? words('All nodes reached the same decision.', '모든 노드가 같은 결정을 내렸습니다.')
      : words(
          'The nodes disagree: some committed, and others aborted.',
          '일부 노드는 커밋하고 일부는 중단해 합의가 깨졌습니다.',
        )
  }

  stateOf(node: NodeId): StoryNodeState {
    const stage = this.#stageOf(node)
    return { saved: { stage }, decided: isDecision(stage) ? [stage] : [] }
  }

  protected propose(): void {
    throw new AssertionError('values are proposed only to a replicated log')
  }

  protected send(): void {
    this.propose()
  }

  protected timeOut(): void {
    throw new AssertionError('only the timer of a Raft node is forced to run out')
  }

  #stageOf(node: NodeId): Stage {
    return this.#stages.get(node) ?? 'working'
  }
}

const decided: Readonly<Record<Decision, Words>> = {
  committed: words('WHO committed.', 'WHO가 커밋했습니다.'),
  aborted: words('WHO aborted.', 'WHO가 중단했습니다.'),
}

/** The decisions that a timeout causes, by the stage in which the node was waiting. */
const coordinatorTimeouts: Readonly<Partial<Record<Stage, Words>>> = {
  working: words(
    'WHO timed out with a vote missing, and aborted.',
    'WHO가 투표를 다 받지 못한 채 타임아웃되어 중단했습니다.',
  ),
  'pre-committed': words(
    'WHO timed out with an acknowledgement missing, and committed anyway.',
    'WHO가 사전 커밋 응답을 다 받지 못한 채 타임아웃되었지만 커밋했습니다.',
  ),
}

const participantTimeouts: Readonly<Partial<Record<Stage, Words>>> = {
  working: words(
    'WHO timed out waiting for the prepare request, and aborted.',
    'WHO가 준비 요청을 받지 못한 채 타임아웃되어 중단했습니다.',
  ),
}
