# Build from the root of a checkout: docker build -f deploy/Dockerfile -t raftmq:0.10.0 .
# The image has no secret. Pass RAFTMQ_SECRET to each container: docker run --env-file FILE

FROM node:26-slim AS build
WORKDIR /src
COPY . .
# The native dependencies ship prebuilt, so they need neither install scripts nor a compiler.
RUN npm ci --ignore-scripts && npm pack --silent
RUN mkdir -p /opt/raftmq \
 && tar -xzf raftmq-*.tgz -C /opt/raftmq --strip-components=1 \
 && cp package-lock.json /opt/raftmq/ \
 && npm ci --prefix /opt/raftmq --omit=dev --ignore-scripts \
 && chmod 755 /opt/raftmq/dist/lib/cli/main.js

FROM node:26-slim
COPY --from=build /opt/raftmq /opt/raftmq
RUN ln -s /opt/raftmq/dist/lib/cli/main.js /usr/local/bin/raftmq \
 && install -d -o 1000 -g 1000 -m 700 /var/lib/raftmq
# Kubernetes can verify runAsNonRoot only for a numeric user.
USER 1000:1000
ENV RAFTMQ_DATA=/var/lib/raftmq
VOLUME /var/lib/raftmq
# The peer, client, events and HTTP ports.
EXPOSE 7101 7201 7301 7401
ENTRYPOINT ["raftmq"]
CMD ["help"]
