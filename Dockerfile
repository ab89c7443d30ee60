# One image for both kinds of process; docker-compose.yml says which it is. Built in two stages: the compiler and the tests'
# dependencies stay in the first. Nothing in the second runs as root.
FROM node:24.16.0-bookworm-slim AS build
WORKDIR /app
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts
# All that .dockerignore lets through: what the build needs, and no more.
COPY . .
RUN npm run build && npm prune --omit=dev --ignore-scripts

FROM node:24.16.0-bookworm-slim
# Two malloc arenas instead of eight per core: a storage node keeps a third less resident.
ENV NODE_ENV=production MALLOC_ARENA_MAX=2
WORKDIR /app
COPY --from=build /app/package.json ./
COPY --from=build /app/node_modules node_modules
COPY --from=build /app/dist dist
RUN mkdir /data /certs /backups && chown 1000:1000 /data /certs /backups
# Data goes where a volume is mounted at /data. None is declared: every container that mounts none would leave one behind.
USER 1000:1000
ENTRYPOINT ["node", "dist/cli/main.js"]
CMD ["--help"]
