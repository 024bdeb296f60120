import type { CommitMessage, Stage } from '../../../../../protocols/commit/message.ts'
import type { Words } from '../../../../../protocols/story/story.ts'
import type { Narration } from '../story-recorder.ts'
import { words } from './words.ts'

export const narrateCommit: Narration<CommitMessage> = {
  say(message) {
    switch (message.type) {
      case 'prepare':
        return words('WHO asked WHOM to prepare and vote.', 'WHO가 WHOM에게 커밋할 수 있는지 물었습니다.')
      case 'vote':
        return message.isYes
          ? words(
              'WHO voted yes; locks are held until the decision arrives.',
              'WHO가 찬성했고, 결정을 알 때까지 잠금을 유지합니다.',
            )
          : words('WHO voted no.', 'WHO가 반대했습니다.')
      case 'pre-commit':
        return words(
          'WHO sent pre-commit to WHOM: all participants voted yes.',
          'WHO가 WHOM에게 모두 찬성했다고 알렸습니다.',
        )
      case 'pre-committed':
        return words('WHO acknowledged the pre-commit.', 'WHO가 그 사실을 확인했습니다.')
      case 'decision':
        return message.decision === 'committed'
          ? words('WHO told WHOM to commit.', 'WHO가 WHOM에게 커밋하라고 알렸습니다.')
          : words('WHO told WHOM to abort.', 'WHO가 WHOM에게 중단하라고 알렸습니다.')
      case 'ask-stage':
        return words(
          'WHO timed out waiting for the coordinator, and requested the state of WHOM.',
          'WHO가 코디네이터의 소식을 듣지 못해 WHOM에게 어디까지 진행했는지 물었습니다.',
        )
      case 'stage':
        return stages[message.stage]
      case 'ask-decision':
        return words('WHO asked WHOM for the decision.', 'WHO가 WHOM에게 결정을 물었습니다.')
    }
  },
  leads(message) {
    switch (message.type) {
      case 'prepare':
        return 0
      case 'pre-commit':
      case 'ask-stage':
        return message.turn
      default:
        return undefined
    }
  },
  tellsDecision: ({ type }) => type === 'decision',
}

const stages: Readonly<Record<Stage, Words>> = {
  working: words('WHO had not voted.', 'WHO는 아직 투표하지 않았습니다.'),
  ready: words('WHO responded: voted yes, decision unknown.', 'WHO가 찬성했지만 결정은 모른다고 답했습니다.'),
  'pre-committed': words('WHO responded: pre-committed.', 'WHO가 모두 찬성했다는 것을 안다고 답했습니다.'),
  committed: words('WHO responded: committed.', 'WHO가 이미 커밋했다고 답했습니다.'),
  aborted: words('WHO responded: aborted.', 'WHO가 이미 중단했다고 답했습니다.'),
}
