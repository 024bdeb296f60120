import { parentPort } from 'node:worker_threads'
import { playStory, type StoryRequest } from '../../proof/simulation/agreement/stories/catalogue.ts'

// Worker thread entry point: simulates a story (a short, narrated protocol run) off the main thread, so that the
// dashboard stays responsive.
parentPort?.on('message', (request: StoryRequest) => {
  parentPort?.postMessage(playStory(request))
})
