import type { Words } from '../../../../../protocols/story/story.ts'
import type { LossCause } from '../traffic.ts'
import { words } from './words.ts'

const causes: Readonly<Record<LossCause, Words>> = {
  'receiver-down': words('was lost, because the receiver crashed', '수신 노드가 다운되어 유실되었습니다'),
  'sender-down': words(
    'was lost, because the sender crashed before it left the machine',
    '송신 노드가 다운되면서 유실되었습니다',
  ),
  partition: words('was lost in the partition', '네트워크 분할로 유실되었습니다'),
  dropped: words('was dropped', '폐기되었습니다'),
}

/** Narrates the loss of a message that was in flight. */
export const lostInFlight = (name: Words, cause: LossCause): Words =>
  words(
    `The ${name.en} from WHO to WHOM ${causes[cause].en}.`,
    `WHO가 WHOM에게 보낸 ${name.ko} 메시지가 ${causes[cause].ko}.`,
  )

/** Follows the sentence of a send, if the `receivers` are down or beyond a partition at that moment. */
export const lostAtOnce = (receivers: Words, cause: LossCause): Words =>
  cause === 'partition'
    ? words(
        `This does not reach ${receivers.en} (partitioned).`,
        `${receivers.ko}에는 분할로 전달되지 않습니다.`,
      )
    : words(`This does not reach ${receivers.en} (down).`, `다운된 ${receivers.ko}에는 전달되지 않습니다.`)
