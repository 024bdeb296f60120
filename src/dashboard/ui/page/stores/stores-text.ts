import { storesMessages } from '../../view/messages/stores-messages.ts'
import { localized } from '../language.tsx'

export const storesText = localized(storesMessages)
