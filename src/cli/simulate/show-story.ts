import { playStory, type StoryRequest } from '../../proof/simulation/agreement/stories/catalogue.ts'
import { drawStory } from '../../proof/simulation/agreement/stories/draw-story.ts'
import { type CommandContext, writeData, writeJson } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'

/**
 * Implements `dure simulate --protocol … --show leader-dies`: simulates one short scenario, and prints a sentence for
 * each step.
 */
export async function showStory(
  context: CommandContext,
  { json, ...request }: StoryRequest & { readonly json: boolean },
): Promise<void> {
  const story = playStory(request)
  if (!story.isAgreed) context.exitCode = exitCodes.no
  if (json) return writeJson(context, story)
  const { styles } = context
  await writeData(
    context,
    `${drawStory(story)}\n\n${styles.stdout(story.isAgreed ? 'good' : 'bad', story.end.en)}\n`,
  )
}
