/**
 * `holdfast-dev/testing` declares stubs and probes for services, and runs a system inside a test.
 */
export {
  type InterceptedRequest,
  type ReadState,
  stub,
  type Stub,
  type StubHandler,
  type StubOptions,
  type StubRequest,
} from './stubs/index.ts'
export {
  type DeliverOptions,
  readEvents,
  type ServerSentEvent,
  startTestSystem,
  type TestRequest,
  type TestSystem,
  type TestSystemOptions,
} from './testing/index.ts'
export {
  probe,
  type Probe,
  type ProbeContext,
  type ProbeIds,
  type ProbeOptions,
} from './conform/index.ts'
