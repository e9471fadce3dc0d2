# A release of the chart and the programs 0.4.0, with io_uring.
# shellcheck shell=bash
# shellcheck disable=SC2154 # cluster.sh has the variables.

step 'Release 0.4.0 is installed'
enter_namespace upgrade
mkdir source-0.4.0 programs-0.4.0
git -C "$here/../../.." archive "$commit_0_4" packaging/helm monitoring/prometheus | tar --extract --directory source-0.4.0
for name in thalwegd thalweg; do
  program=$THALWEG_RELEASES/$commit_0_4/$name
  [ -f "$program" ] || program+=.xz
  xzcat --force "$program" > "programs-0.4.0/$name"
  chmod +x "programs-0.4.0/$name"
done
make_image 0.4.0 programs-0.4.0 > /dev/null
for n in "${hosts[@]}"; do import_image "$n" thalweg-0.4.0.tar; done
says deployed helm install thalweg source-0.4.0/packaging/helm/thalweg --values "$here/small.yaml" \
  --set image.tag=0.4.0,seccomp.profile=thalweg/io-uring.json
await_pods 3
says ' 0\.4\.0' as_admin --version
await kept as_admin topic create kept
as_admin produce kept before

step 'A release without the annotations of the chart 0.4.0 is refused'
kubectl annotate configmap thalweg thalweg/seccomp-profile- > /dev/null
refuses 'the image 0.4.0 first' deploy
kubectl annotate configmap thalweg thalweg/seccomp-profile=thalweg/io-uring.json > /dev/null

step 'An upgrade without a profile keeps io_uring, and so does the next'
secrets=$(generated_secrets)
says 'profile thalweg/io-uring.json' deploy
uses_back_end io_uring
pods=$(fields .metadata.uid)
says 'profile thalweg/io-uring.json' deploy
equal 'pods' "$pods" "$(fields .metadata.uid)"
equal 'secrets' "$secrets" "$(generated_secrets)"
says thalweg.upgrade.seccomp kubectl get daemonsets --namespace kube-system

step 'An empty profile changes to epoll, and the next upgrade keeps that'
says 'default seccomp profile' deploy --set seccomp.profile=
uses_back_end epoll
refuses NotFound kubectl get daemonset thalweg.upgrade.seccomp --namespace kube-system
says 'default seccomp profile' deploy --dry-run=server
await '^before$' as_admin consume kept --until-end
leave_namespace
