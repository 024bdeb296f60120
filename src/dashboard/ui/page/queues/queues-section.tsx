import { Queues } from '../blocks.tsx'
import { shellText } from '../language.tsx'
import { PageHead, type SectionProps } from '../shell/parts.tsx'

/** `#/queues`. */
export const QueuesSection = (_: SectionProps) => (
  <>
    <PageHead title={shellText.value.sections.queues} />
    <Queues />
  </>
)
