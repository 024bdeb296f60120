/** Books trips while services crash: `npm run example:travel`. */
import { say } from './terminal.ts'
import { showComparison } from './tour/comparison-lesson.ts'
import {
  showChoreography,
  showCompensationByEvents,
  showErrorProcessor,
  showTrace,
} from './tour/event-lessons.ts'
import { type Options, parseOptions } from './tour/options.ts'
import { showCompensation, showResumption, showRetries, showSuccess } from './tour/saga-lessons.ts'
import { startStage } from './tour/stage.ts'

const EXIT_USAGE = 64

function optionsOrExit(): Options {
  try {
    return parseOptions(process.argv.slice(2), Intl.DateTimeFormat().resolvedOptions().locale)
  } catch (error) {
    const [reason] = (error as Error).message.split('\n')
    console.error(`${reason} (flags: --language en|ko, --postgres, --signal SIGTERM)`)
    process.exit(EXIT_USAGE)
  }
}

// By default, Ctrl-C would end the process without its `exit` listeners, which remove temporary files.
process.on('SIGINT', () => process.exit(130)).on('SIGTERM', () => process.exit(143))

const options = optionsOrExit()
say(options.text.introduction, '')
{
  await using stage = await startStage(options)
  await showSuccess(stage)
  await showRetries(stage)
  await showCompensation(stage)
  await showResumption(stage)
  await showChoreography(stage)
  await showErrorProcessor(stage)
  await showCompensationByEvents(stage)
  await showTrace(stage)
}
await showComparison(options.text)
say(options.text.closing, '')
