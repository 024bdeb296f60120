import { parentPort } from 'node:worker_threads'
import { playStory, type StoryRequest } from '../../proof/simulation/agreement/stories/catalogue.ts'

// A thread of its own: the page of a cluster goes on while a simulation runs.
parentPort?.on('message', (request: StoryRequest) => {
  parentPort?.postMessage(playStory(request))
})
