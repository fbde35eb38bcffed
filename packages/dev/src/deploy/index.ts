/** Generates deployment files from the declarations of a system (ADR 0073). */
export { generateCompose } from './compose.ts'
export { generateDockerfile } from './dockerfile.ts'
export { generateNginxRoutes } from './nginx.ts'
export { generateKubernetes } from './kubernetes.ts'
export { type DeploySettings, parseSettings, SETTINGS_FILE } from './settings.ts'
