import { dataMessages } from '../../view/messages/data-messages.ts'
import { localized } from '../language.tsx'

export const dataText = localized(dataMessages)
