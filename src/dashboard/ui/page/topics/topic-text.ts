import { topicMessages } from '../../view/messages/topic-messages.ts'
import { localized } from '../language.tsx'

export const topicText = localized(topicMessages)
